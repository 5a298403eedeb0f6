/** One merge in a process of its own, whose memory is that of the merge: `node compaction-child.ts TASK.json`. */
import { readFile } from "node:fs/promises";
import { runTask, type Task } from "../../src/compactor/jobs/task.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { peakResidentBytes } from "../process-usage.ts";

export interface MergeUsage {
  readonly seconds: number;
  readonly cpuSeconds: number;
  /** Before the merge, and at most. */
  readonly idleBytes: number;
  readonly peakBytes: number;
}

const task = JSON.parse(await readFile(process.argv[2] ?? "", "utf8")) as Task;
const idleBytes = process.memoryUsage.rss();
const beganMs = performance.now();
const before = process.cpuUsage();
const answer = await runTask(new NodeFileSystem(), task);
if (!answer.ok) throw new Error(answer.message);
const { user, system } = process.cpuUsage(before);
const usage: MergeUsage = {
  seconds: (performance.now() - beganMs) / 1000,
  cpuSeconds: (user + system) / 1e6,
  idleBytes,
  // Not `maxRSS`, which starts at the size of the parent process.
  peakBytes: peakResidentBytes(process.pid),
};
console.log(JSON.stringify(usage));
