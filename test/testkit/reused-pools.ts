/** A query thread takes longer to start than most tests to run, so fixtures pass their idle threads on. */
import {
  openWorkerPool,
  type WorkerPool,
  type WorkerPoolOptions,
} from "../../src/sys/worker-pool.ts";

const idle = new Map<string, WorkerPool>();

export function openReusedPool(options: WorkerPoolOptions): WorkerPool {
  const key = JSON.stringify(options);
  const pool = idle.get(key) ?? openWorkerPool(options);
  idle.delete(key);
  let isReturned = false;
  return {
    run: (...args) => pool.run(...args),
    threadCount: pool.threadCount,
    get busyCount() {
      return pool.busyCount;
    },
    get queueLength() {
      return pool.queueLength;
    },
    close: async () => {
      if (isReturned) return;
      isReturned = pool.busyCount === 0 && !idle.has(key);
      if (isReturned) idle.set(key, pool);
      else await pool.close();
    },
  };
}
