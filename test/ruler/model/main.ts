/** `node test/ruler/model/main.ts FIRST LAST` runs many seeds, without the test runner's cost per promise. */
import { check } from "./check.ts";
import { checkEdits } from "./edits.ts";

const [first = 1, last = first] = process.argv.slice(2, 4).map(Number);
for (let seed = first; seed <= last; seed++) {
  const found = [...(await check(seed)), ...(await checkEdits(seed))];
  if (found.length > 0) process.exitCode = 1;
  process.stdout.write(`seed ${seed}: ${found.join("\n  ") || "ok"}\n`);
}
