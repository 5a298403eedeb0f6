/** V8 keeps the pages that a start or a burst has needed. This returns them while the main thread is nearly idle (decision 9). */
import { getHeapStatistics } from "node:v8";
import { collectGarbage } from "./collect-garbage.ts";

const CHECK_MS = 15_000;
const BUSY_SHARE_MAX = 0.05;
const GROWTH_BYTES_MIN = 16 * 2 ** 20;
/** A larger heap would pause the thread for too long. */
const HEAP_BYTES_MAX = 192 * 2 ** 20;

export interface MemoryUsage {
  /** Of the time since the last check. */
  readonly busyShare: number;
  readonly residentBytes: number;
  readonly heapBytes: number;
}

/** Returns the function to call at each check. `release` returns the resident bytes that are left. */
export function memoryReleaser(release: () => number): (usage: MemoryUsage) => void {
  let leastBytes = 0;
  return ({ busyShare, residentBytes, heapBytes }) => {
    leastBytes = Math.min(leastBytes, residentBytes);
    if (busyShare > BUSY_SHARE_MAX || heapBytes > HEAP_BYTES_MAX) return;
    if (residentBytes - leastBytes >= GROWTH_BYTES_MIN) leastBytes = release();
  };
}

export function releaseMemoryWhenIdle(): void {
  const check = memoryReleaser(() => {
    collectGarbage("last-resort");
    return process.memoryUsage.rss();
  });
  let before = performance.eventLoopUtilization();
  setInterval(() => {
    check({
      busyShare: performance.eventLoopUtilization(before).utilization,
      residentBytes: process.memoryUsage.rss(),
      heapBytes: getHeapStatistics().used_heap_size,
    });
    before = performance.eventLoopUtilization();
  }, CHECK_MS).unref();
}
