/** Tasks in a process of their own, whose memory is theirs: `node compaction-child.ts TASKS.json [CHECKOUT]`. */
import { readFile } from "node:fs/promises";
import { resolve } from "node:path";
import type * as Tasks from "../../src/compactor/jobs/task.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { peakResidentBytes } from "../process-usage.ts";

export interface MergeUsage {
  readonly seconds: number;
  readonly cpuSeconds: number;
  /** Before the merge, and at most. */
  readonly idleBytes: number;
  readonly peakBytes: number;
}

const [file = "", checkout = resolve(import.meta.dirname, "../..")] = process.argv.slice(2);
const { runTask } = (await import(resolve(checkout, "src/compactor/jobs/task.ts"))) as typeof Tasks;
const tasks = JSON.parse(await readFile(file, "utf8")) as Tasks.Task[];
const idleBytes = process.memoryUsage.rss();
const beganMs = performance.now();
const before = process.cpuUsage();
for (const task of tasks) {
  const answer = await runTask(new NodeFileSystem(), task);
  if (!answer.ok) throw new Error(answer.message);
}
const { user, system } = process.cpuUsage(before);
const usage: MergeUsage = {
  seconds: (performance.now() - beganMs) / 1000,
  cpuSeconds: (user + system) / 1e6,
  idleBytes,
  // Not `maxRSS`, which starts at the size of the parent process.
  peakBytes: peakResidentBytes(process.pid),
};
console.log(JSON.stringify(usage));
