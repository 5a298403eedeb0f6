/** A query thread takes longer to start than most tests to run, so fixtures pass their idle threads on. */
import {
  openWorkerPool,
  type WorkerPool,
  type WorkerPoolOptions,
} from "../../src/sys/worker-pool.ts";

/** Enough for a small cluster. */
const IDLE_MAX = 4;
const idle = new Map<string, WorkerPool[]>();

export function openReusedPool(options: WorkerPoolOptions): WorkerPool {
  const key = JSON.stringify(options);
  const pools = idle.get(key) ?? [];
  idle.set(key, pools);
  const pool = pools.pop() ?? openWorkerPool(options);
  let isReturned = false;
  return {
    run: (...args) => pool.run(...args),
    threadCount: pool.threadCount,
    threadsMax: pool.threadsMax,
    get busyCount() {
      return pool.busyCount;
    },
    get queueLength() {
      return pool.queueLength;
    },
    close: async () => {
      if (isReturned) return;
      isReturned = pool.busyCount === 0 && pools.length < IDLE_MAX;
      if (isReturned) pools.push(pool);
      else await pool.close();
    },
  };
}
