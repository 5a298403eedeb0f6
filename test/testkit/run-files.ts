/** Runs test files in the given order, which `node --test` would sort, and says where the time went. */
import { existsSync } from "node:fs";
import { relative } from "node:path";
import { finished } from "node:stream/promises";
import { run } from "node:test";
import { spec } from "node:test/reporters";
import { type ParseArgsConfig, parseArgs } from "node:util";

const SLOWEST_LISTED = 10;

export interface FileTime {
  readonly path: string;
  readonly ms: number;
}

/** The command line of a runner. A mistake in it prints the usage and exits with 2. */
export function parseWords<Options extends NonNullable<ParseArgsConfig["options"]>>(
  usage: string,
  options: Options,
) {
  try {
    const parsed = parseArgs({ options, allowPositionals: true });
    const wrong = parsed.positionals.find((path) => !path.endsWith(".ts") || !existsSync(path));
    if (wrong !== undefined) throw new Error(`${wrong} is not a test file`);
    return parsed;
  } catch (error) {
    return refuse(`${(error as Error).message.split(". ")[0]}\nusage: ${usage}`);
  }
}

export function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

/** Sets the exit code. Going over the budget only warns: the machine may be slow. */
export async function runFiles(
  options: NonNullable<Parameters<typeof run>[0]>,
  budgetSeconds = Infinity,
): Promise<void> {
  const beganMs = performance.now();
  const times: FileTime[] = [];
  const stream = run(options);
  // In a group, each file is a test (test/groups/run-group.ts).
  const isGroup = (file = ""): boolean => /[.-]group\.ts$/.test(file);
  for (const outcome of ["test:pass", "test:fail"]) {
    stream.on(outcome, ({ file, name, nesting, details }) => {
      if (nesting === 0 && isGroup(file))
        times.push({ path: `test/${name}`, ms: details.duration_ms });
    });
  }
  stream.on("test:fail", () => {
    process.exitCode = 1;
  });
  stream.on("test:summary", ({ file, duration_ms: ms }) => {
    if (file !== undefined && !isGroup(file)) times.push({ path: relative(".", file), ms });
  });
  const report = stream.compose(spec);
  report.pipe(process.stdout);
  await finished(report);
  console.log(timeReport(times, (performance.now() - beganMs) / 1000, budgetSeconds));
}

export function timeReport(
  times: readonly FileTime[],
  seconds: number,
  budgetSeconds: number,
): string {
  const lines = times
    .toSorted((left, right) => right.ms - left.ms)
    .slice(0, SLOWEST_LISTED)
    .map(({ path, ms }) => `slowest: ${(ms / 1000).toFixed(1).padStart(6)} s ${path}`);
  if (seconds > budgetSeconds) {
    lines.push(
      `warning: the tests took ${Math.round(seconds)} s, over their budget of ${budgetSeconds} s; the slowest files are above (see CONTRIBUTING.md)`,
    );
  }
  return `\n${lines.join("\n")}`;
}
