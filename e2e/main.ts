/**
 * `npm run test:e2e [-- --short | --since COMMIT | FILE...]`. With `--areas` it only prints the areas that `--since` selects.
 * `--half` runs one half of the files, and `--record` stores their times in e2e/times.tsv.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { availableParallelism, getPriority, setPriority } from "node:os";
import { formatTimes, readTimes } from "../test/testkit/file-times.ts";
import { parseWords, refuse, runFiles } from "../test/testkit/run-files.ts";
import { ALL_FILES, changedSince, SHORT_FILES, select } from "./areas.ts";
import { halves, passes } from "./schedule.ts";

/** A file uses about half a core, and waits for the rest of its time. */
const FILES_PER_CORE = 2;
/** A server gives its background threads this niceness. */
const BACKGROUND_NICENESS = 10;
const TIMES = "e2e/times.tsv";
const USAGE =
  "npm run test:e2e -- [--short | --since COMMIT | FILE...] [--half 1|2] [--record] [--test-name-pattern=REGEXP]";

const { values, positionals } = parseWords(USAGE, {
  since: { type: "string" },
  short: { type: "boolean" },
  areas: { type: "boolean" },
  half: { type: "string" },
  record: { type: "boolean" },
  "test-name-pattern": { type: "string" },
});
const { since, half, "test-name-pattern": pattern } = values;
if (since !== undefined && spawnSync("git", ["cat-file", "-e", `${since}^{commit}`]).status !== 0) {
  refuse(`--since: "${since}" is not a commit of this repository`);
}
if (half !== undefined && half !== "1" && half !== "2") refuse(`--half: "${half}" is not 1 or 2`);
if (values.short && (since !== undefined || positionals.length > 0))
  refuse("--short takes no file and no --since");
const selected = since === undefined ? undefined : select(changedSince(since));

if (values.areas) console.log(selected?.areas.join(" ") ?? refuse("--areas needs --since"));
else {
  const recorded = readTimes(TIMES);
  const all = values.short ? SHORT_FILES : ALL_FILES;
  const wanted = positionals.length > 0 ? positionals : (selected?.files ?? all);
  const files = half === undefined ? wanted : halves(wanted, recorded)[half === "1" ? 0 : 1];
  // After an edit, hundreds of processes would start from the sources, at twice the CPU.
  execFileSync(process.execPath, ["tools/build-dist.ts"], { stdio: "inherit" });
  // Otherwise a server's background threads would yield to the servers of all other files, and its test would wait for minutes.
  setPriority(Math.max(getPriority(), BACKGROUND_NICENESS));
  const times = [];
  for (const [name, some] of passes(files, recorded)) {
    const options = {
      files: some,
      execArgv: ["--import=./e2e/setup.ts"],
      concurrency: Math.ceil(FILES_PER_CORE * availableParallelism()),
      timeout: 3_000_000,
      ...(pattern !== undefined && { testNamePatterns: pattern }),
    };
    times.push(...(await runFiles(name, options)));
  }
  if (values.record) {
    const latest = new Map([...recorded, ...times].map((one) => [one.path, one]));
    writeFileSync(
      TIMES,
      formatTimes(ALL_FILES.toSorted().flatMap((path) => latest.get(path) ?? [])),
    );
  }
}
