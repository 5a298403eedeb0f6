/** `npm test [-- FILE...]` and `npm run test:full`. A plain `npm test` leaves out the tests named "… [slow]", and `--slow` runs only those. */
import { globSync } from "node:fs";
import { parseWords, refuse, runFiles } from "./testkit/run-files.ts";

const BUDGET_SECONDS = 120;
const SLOW = /\[slow]/;
/** In a group, a test's full name begins with its file. */
const QUICK = /^\S+\.test\.ts (?!.*\[slow])/;
const USAGE = "npm test -- [--full | --slow | FILE... [--test-name-pattern=REGEXP]]";

const { values, positionals } = parseWords(USAGE, {
  full: { type: "boolean" },
  slow: { type: "boolean" },
  "test-name-pattern": { type: "string" },
});
const { full = false, slow = false, "test-name-pattern": pattern } = values;
if (pattern !== undefined && positionals.length === 0) refuse("--test-name-pattern needs a file");
if (slow && (full || positionals.length > 0)) refuse("--slow takes no file and no --full");
const isQuick = !full && !slow && positionals.length === 0;

await runFiles(
  isQuick ? "quick" : "unit",
  {
    files: positionals.length > 0 ? positionals : globSync("test/groups/*.group.ts").sort(),
    execArgv: ["--import=./test/setup.ts"],
    concurrency: 4,
    timeout: isQuick ? BUDGET_SECONDS * 1000 : 600_000,
    ...(pattern !== undefined && { testNamePatterns: pattern }),
    ...(isQuick && { testSkipPatterns: SLOW }),
    ...(slow && { testSkipPatterns: QUICK }),
  },
  isQuick ? BUDGET_SECONDS : Infinity,
);
