/**
 * `npm run sim -- --seed S --runs N`: whole clusters in this process, on virtual time, with faults and planned changes. A
 * failing seed replays exactly: `npm run sim -- --seed S --verbose`.
 */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { LineLogger, type LogLine, SILENT } from "../testkit/loggers.ts";
import { type Job, startJob } from "./jobs.ts";
import { type RunReport, run } from "./run.ts";

const WARNED_SHARE_MAX = 0.2;
const FAILED_SHARE_MAX = 0.12;
/** A few seeds may be mostly outages. */
const BOUNDED_RUNS_MIN = 50;

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: "1" },
    runs: { type: "string", default: "1" },
    /** Processes that run seeds side by side. */
    jobs: { type: "string", default: String(availableParallelism()) },
    verbose: { type: "boolean", default: false },
  },
});

const first = Number(values.seed);
const count = Number(values.runs);
const jobCount = Number(values.jobs);
if (!Number.isSafeInteger(first) || ![count, jobCount].every(isPositive)) {
  console.error("usage: npm run sim -- --seed S --runs N [--jobs J] [--verbose]");
  process.exit(2);
}
const failed: number[] = [];
const sum = {
  acknowledged: 0,
  failedPushes: 0,
  reads: 0,
  failedReads: 0,
  warnedReads: 0,
  virtualMs: 0,
  faults: 0,
  operations: 0,
};
const beganMs = performance.now();
let started = 0;
let done = 0;
await Promise.all(newJobs().map(runSeeds));

function isPositive(value: number): boolean {
  return Number.isSafeInteger(value) && value > 0;
}

/** What is to be seen as it happens runs here, and so does a single seed. */
function newJobs(): Job[] {
  const isHere = values.verbose || count === 1;
  if (!isHere) return Array.from({ length: Math.min(jobCount, count) }, startJob);
  const logger = values.verbose ? new LineLogger(printLine) : SILENT;
  return [{ run: (seed) => run(seed, logger), end: () => {} }];
}

function printLine({ level, fields, message }: LogLine): void {
  if (level !== "debug") console.log(level, message, JSON.stringify(fields));
}

async function runSeeds(job: Job): Promise<void> {
  while (started < count) {
    const seed = first + started++;
    take(seed, await job.run(seed));
  }
  job.end();
}

function take(seed: number, report: RunReport): void {
  sum.acknowledged += report.acknowledged;
  sum.failedPushes += report.failedPushes;
  sum.reads += report.reads;
  sum.failedReads += report.failedReads;
  sum.warnedReads += report.warnedReads;
  sum.operations += report.plan.operations?.length ?? 0;
  sum.virtualMs += report.virtualMs;
  sum.faults += report.plan.faults.length;
  if (report.faults.length > 0) {
    failed.push(seed);
    console.error(`seed ${seed} failed:`);
    for (const fault of report.faults.slice(0, 10)) console.error(`  ${fault}`);
    console.error(`  plan: ${JSON.stringify(report.plan)}`);
  }
  done++;
  if (done % 100 === 0) console.log(`${done} of ${count} runs, ${failed.length} failed`);
}

const seconds = (performance.now() - beganMs) / 1000;
console.log(
  `${count} runs in ${seconds.toFixed(1)} s (${(sum.virtualMs / 3_600_000).toFixed(1)} h of virtual time), ${sum.faults} faults struck, ${sum.operations} planned changes: ` +
    `${sum.acknowledged} samples acknowledged, ${sum.failedPushes} pushes failed and were retried, ${sum.reads - sum.warnedReads} queries checked, ${sum.warnedReads} warned, ${sum.failedReads} queries refused`,
);
// Warning or failing every time would pass all other checks.
for (const [what, reads, shareMax] of [
  ["warned", sum.warnedReads, WARNED_SHARE_MAX],
  ["failed", sum.failedReads, FAILED_SHARE_MAX],
] as const) {
  const share = reads / (sum.reads + sum.failedReads);
  if (count < BOUNDED_RUNS_MIN || share <= shareMax) continue;
  console.error(
    `${(100 * share).toFixed(1)}% of the queries ${what}, more than ${100 * shareMax}%`,
  );
  process.exitCode = 1;
}
if (failed.length > 0) {
  console.error(
    `${failed.length} failed: replay with npm run sim -- --seed ${failed[0]} --verbose`,
  );
  process.exit(1);
}
