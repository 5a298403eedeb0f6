/**
 * Runs PromQL test scripts against the engine and prints the evals that fail.
 *
 *     node tools/run-promql-script.ts [--early-names] FILE...
 *
 * A bare name, such as `functions`, is one of Prometheus' scripts (`PROMQL_SCRIPTS`). Metric names
 * are dropped late, as those scripts expect, unless `--early-names` is given.
 */
import path from "node:path";
import { parseArgs } from "node:util";
import { xxhashLoaded } from "../src/promql/engine/xxhash64.ts";
import { runScript } from "../test/promql/script-runner.ts";
import { readScript } from "../test/promql/upstream-scripts.ts";
import { PROMQL_SCRIPTS } from "../test/testkit/corpora.ts";

const { values, positionals } = parseArgs({
  options: { "early-names": { type: "boolean", default: false } },
  allowPositionals: true,
});

await xxhashLoaded;
let [passed, evals] = [0, 0];
for (const name of positionals) {
  const file = name.endsWith(".test") ? name : path.join(PROMQL_SCRIPTS.folder, `${name}.test`);
  const commands = readScript(file);
  runScript(commands, { delayedNameRemoval: !values["early-names"] }, ({ command, problem }) => {
    evals++;
    if (problem === undefined) passed++;
    else console.log(`${path.basename(file)}:${command.line}: ${command.expr}\n    ${problem}`);
  });
}
console.log(`${passed} of ${evals} evals pass`);
process.exitCode = evals > 0 && passed === evals ? 0 : 1;
