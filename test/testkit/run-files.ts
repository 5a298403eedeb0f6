/** Runs test files in the given order, which `node --test` would sort, and says where the time went. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { finished } from "node:stream/promises";
import { run } from "node:test";
import { spec } from "node:test/reporters";
import { type ParseArgsConfig, parseArgs } from "node:util";
import { type FileTime, formatTimes, readTimes, TIMES_VARIABLE } from "./file-times.ts";

const SLOWEST_LISTED = 10;
const TIMES_FOLDER = "tmp/times";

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

/** Sets the exit code, and writes each file's times to tmp/times/NAME.tsv. Going over the budget only warns: the machine may be slow. */
export async function runFiles(
  name: string,
  options: NonNullable<Parameters<typeof run>[0]>,
  budgetSeconds = Infinity,
): Promise<FileTime[]> {
  const beganMs = performance.now();
  const table = resolve(TIMES_FOLDER, `${process.pid}.tmp`);
  mkdirSync(TIMES_FOLDER, { recursive: true });
  writeFileSync(table, "");
  process.env[TIMES_VARIABLE] = table;
  const stream = run(options);
  stream.on("test:fail", ({ name, details: { error } }) => {
    process.exitCode = 1;
    // The reporter gives the reasons only at the end, which may be half an hour away.
    console.error(`failed: ${name}:`, error.cause ?? error.message);
  });
  const report = stream.compose(spec);
  report.pipe(process.stdout);
  await finished(report);
  const times = readTimes(table).sort((left, right) => right.wallSeconds - left.wallSeconds);
  rmSync(table);
  writeFileSync(`${TIMES_FOLDER}/${name}.tsv`, formatTimes(times));
  console.log(timeReport(times, (performance.now() - beganMs) / 1000, budgetSeconds));
  return times;
}

export function timeReport(
  times: readonly FileTime[],
  seconds: number,
  budgetSeconds: number,
): string {
  const column = (value: number): string => value.toFixed(1).padStart(6);
  const lines = times
    .toSorted((left, right) => right.wallSeconds - left.wallSeconds)
    .slice(0, SLOWEST_LISTED)
    .map(
      (one) => `slowest: ${column(one.wallSeconds)} s ${column(one.cpuSeconds)} CPU-s ${one.path}`,
    );
  if (seconds > budgetSeconds) {
    lines.push(
      `warning: the tests took ${Math.round(seconds)} s, over their budget of ${budgetSeconds} s; the slowest files are above (see CONTRIBUTING.md)`,
    );
  }
  return `\n${lines.join("\n")}`;
}
