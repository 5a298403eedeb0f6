/** `npm test [-- FILE...]` and `npm run test:full`. Only a plain `npm test` leaves out the tests named "… [slow]". */
import { globSync } from "node:fs";
import { parseWords, refuse, runFiles } from "./testkit/run-files.ts";

const BUDGET_SECONDS = 120;

const { values, positionals } = parseWords("npm test -- [FILE... [--test-name-pattern=REGEXP]]", {
  full: { type: "boolean" },
  "test-name-pattern": { type: "string" },
});
const pattern = values["test-name-pattern"];
if (pattern !== undefined && positionals.length === 0) refuse("--test-name-pattern needs a file");
const isQuick = values.full !== true && positionals.length === 0;

await runFiles(
  {
    files: positionals.length > 0 ? positionals : globSync("test/groups/*.group.ts").sort(),
    execArgv: ["--import=./test/setup.ts"],
    concurrency: 4,
    timeout: isQuick ? BUDGET_SECONDS * 1000 : 600_000,
    ...(pattern !== undefined && { testNamePatterns: pattern }),
    ...(isQuick && { testSkipPatterns: /\[slow]/ }),
  },
  isQuick ? BUDGET_SECONDS : Infinity,
);
