/** Runs the compactor's tasks, and reports the disk space and memory that they use. */
import { freeDiskBytes } from "../../sys/disk-space.ts";
import { openWorkerPool } from "../../sys/worker-pool.ts";
import type { VerifyTask } from "../upload/verify-upload.ts";
import type { Task, TaskAnswer } from "./task.ts";
import type { ThreadTask } from "./task-worker.ts";

export interface CompactionWorkers {
  /** Rejects only when a thread dies or `signal` aborts. */
  run(task: Task | VerifyTask, signal: AbortSignal): Promise<TaskAnswer>;
  /** Of the disk under this path. */
  freeBytes(path: string): Promise<number>;
  /** What its running tasks hold. */
  heldBytes?(): number;
  close(): Promise<void>;
}

/** Memory of a large merge goes with its thread. */
const IDLE_MS = 10_000;

/** Threads on the machine's disk; there are none while there is nothing to do. */
export function threadWorkers(threads: number): CompactionWorkers {
  const pool = openWorkerPool({
    file: new URL("./task-worker.ts", import.meta.url),
    threads,
    // The compactor has no more jobs under way than threads.
    queueMax: threads,
    idleMs: IDLE_MS,
  });
  const running = new Set<ThreadTask>();
  return {
    async run(task, signal) {
      const job = { task, heldKib: new Uint32Array(new SharedArrayBuffer(4)) };
      running.add(job);
      try {
        return (await pool.run(job, [], signal)) as TaskAnswer;
      } finally {
        running.delete(job);
      }
    },
    heldBytes: () =>
      running.values().reduce((sum, { heldKib }) => sum + 1024 * (heldKib[0] ?? 0), 0),
    freeBytes: freeDiskBytes,
    close: () => pool.close(),
  };
}
