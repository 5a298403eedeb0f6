/** `npm test [-- FILE...]` and `npm run test:full`. Only a plain `npm test` leaves out the tests named "… [slow]". */
import { existsSync, globSync } from "node:fs";
import { parseArgs } from "node:util";
import { runFiles } from "./testkit/run-files.ts";

const BUDGET_SECONDS = 120;

const { values, positionals } = parseArgs({
  options: { full: { type: "boolean" } },
  allowPositionals: true,
});
const isQuick = values.full !== true && positionals.length === 0;
const missing = positionals.find((path) => !path.endsWith(".test.ts") || !existsSync(path));
if (missing !== undefined) {
  console.error(`${missing} is not a test file; usage: npm test -- [FILE.test.ts...]`);
  process.exit(2);
}

await runFiles(
  {
    files: positionals.length > 0 ? positionals : globSync("test/groups/*.group.ts").sort(),
    execArgv: ["--import=./test/setup.ts"],
    concurrency: 4,
    timeout: 600_000,
    ...(isQuick && { testSkipPatterns: /\[slow]/ }),
  },
  isQuick ? BUDGET_SECONDS : Infinity,
);
