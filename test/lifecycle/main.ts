/**
 * `npm run lifecycle -- --seed S --runs N`: lives of a tenant against a model. A failing seed replays exactly. `--shrink` prints the
 * shortest list of steps that still fails, `--life JSON` runs such a list, and `--verbose` shows the logs and the bucket's writes.
 */
import { parseArgs } from "node:util";
import { LineLogger, type LogLine, SILENT } from "../testkit/loggers.ts";
import { drawLife } from "./draw.ts";
import { type Report, runLife } from "./run.ts";
import { shrink } from "./shrink.ts";
import type { Life } from "./steps.ts";
import { newTally, type Tally } from "./world.ts";

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: "1" },
    runs: { type: "string", default: "1" },
    life: { type: "string" },
    shrink: { type: "boolean", default: false },
    verbose: { type: "boolean", default: false },
  },
});

const [first, count] = [Number(values.seed), Number(values.runs)];
if (!Number.isSafeInteger(first) || !Number.isSafeInteger(count) || count < 1) {
  console.error(
    "usage: npm run lifecycle -- --seed S --runs N [--life JSON] [--shrink] [--verbose]",
  );
  process.exit(2);
}

const logger = values.verbose ? new LineLogger(printLine) : SILENT;
const failed: number[] = [];
const sum = newTally();
const beganMs = performance.now();
for (let seed = first; seed < first + count; seed++) {
  const life: Life = values.life === undefined ? drawLife(seed) : JSON.parse(values.life);
  const report = await runLife(life, logger);
  for (const name of Object.keys(sum) as (keyof Tally)[]) sum[name] += report.tally[name];
  if (report.failure !== undefined) {
    failed.push(life.seed);
    printFailure(...(values.shrink ? await shrink(life, report) : ([life, report] as const)));
  }
  const done = seed - first + 1;
  if (done % 100 === 0) console.log(`${done} of ${count} runs, ${failed.length} failed`);
}

const seconds = (performance.now() - beganMs) / 1000;
const { user, system } = process.cpuUsage();
console.log(
  `${count} runs in ${seconds.toFixed(1)} s (${((user + system) / 1e6).toFixed(1)} s of CPU), ${sum.steps} steps, ${sum.merged} merged copies, ${sum.queries} queries, of which ${sum.refused} ` +
    `failed or warned during a fault. Series hours: ${sum.must} required, ${sum["must not"]} forbidden, ${sum.may} optional`,
);
if (failed.length > 0) {
  console.error(`${failed.length} failed: npm run lifecycle -- --seed ${failed[0]} --shrink`);
  process.exit(1);
}

function printLine({ level, fields, message }: LogLine): void {
  const text = JSON.stringify(fields, (_, value) => (value instanceof Error ? `${value}` : value));
  if (level !== "debug") console.log(message, text === "{}" ? "" : text);
}

function printFailure({ steps, ...rest }: Life, { failure }: Report): void {
  const step = failure?.step ?? 0;
  const where = step < steps.length ? "after its last step below" : "at the end of its life";
  const lines = steps.slice(0, step + 1).map((one) => `    ${JSON.stringify(one)}`);
  console.error(`seed ${rest.seed} failed ${where}: ${failure?.message}`);
  console.error(`  ${JSON.stringify(rest).slice(0, -1)},"steps":[\n${lines.join(",\n")}]}`);
}
