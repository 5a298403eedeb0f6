import { setImmediate } from "node:timers/promises";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { memoryBytes } from "./process-limits.ts";

/** Above this, pages go back to the operating system too. */
const BYTES_KEPT = Math.min(2 ** 29, memoryBytes() / 10);
/** V8 would let a thread's small heap grow by more than 100 MB before it collects. */
const GROWTH_BYTES_MAX = Math.min(32 * 2 ** 20, memoryBytes() / 32);
/** A body that arrives in several chunks is in memory twice. */
const YOUNG_BYTES_MAX = 12 * 2 ** 20;

type Collect = (options: object) => void;

let collect: Collect | undefined;
/** The least that was in use at the end of a job since the last collection. */
let leastBytes = Infinity;

/**
 * For threads of a pool, at the end of a job: until the next one they stand still, and V8 with them. Gigabytes that a large query has left would
 * stay for as long.
 */
export function collectLargeGarbage(): void {
  const heap = getHeapStatistics();
  const usedBytes = heap.used_heap_size + heap.external_memory;
  leastBytes = Math.min(leastBytes, usedBytes);
  const isLarge = heap.total_heap_size + heap.external_memory >= BYTES_KEPT;
  if (!isLarge && usedBytes - leastBytes < GROWTH_BYTES_MAX) return;
  // A regular collection leaves the pages in a pool.
  collectGarbage(isLarge ? "last-resort" : "regular");
  leastBytes = Infinity;
}

/** For a tool with a memory budget: keeps the young generation from growing to 128 MB. The result collects between its steps. */
export function frugalCollector(): () => void {
  setFlagsFromString("--semi-space-growth-factor=1");
  return collectLargeGarbage;
}

export function collectGarbage(flavor: "regular" | "last-resort"): void {
  collector()({ type: "major", execution: "sync", flavor });
}

/**
 * V8 starts a major collection after every 64 MB of new buffers, and a minor one only when the JavaScript heap asks for it. Bodies of requests
 * and responses die young, so a minor collection in time saves the major ones. The result is called with the size of each body.
 */
export function youngGarbageCollector(): (bytes: number) => void {
  let sinceBytes = 0;
  return (bytes) => {
    sinceBytes += bytes;
    if (sinceBytes < YOUNG_BYTES_MAX) return;
    sinceBytes = 0;
    collector()({ type: "minor", execution: "sync" });
  };
}

/**
 * V8 frees the memory of a Wasm instance, and buffers that have survived a pause, only in a major collection. In a small process
 * the next large push would come first. The result is called with the size of such garbage.
 */
export function oldGarbageCollector(): (bytes: number) => Promise<void> {
  const bytesMax = memoryBytes() / 8;
  let sinceBytes = 0;
  return async (bytes) => {
    sinceBytes += bytes;
    if (sinceBytes < bytesMax) return;
    sinceBytes = 0;
    // The caller's frames still refer to it.
    await setImmediate();
    collectGarbage("regular");
  };
}

function collector(): Collect {
  // The function is there in contexts that are made after the flag. The compile cache is valid only for the same flags.
  // Flags belong to the process, so another thread may clear this one before the context exists.
  while (collect === undefined) {
    setFlagsFromString("--expose-gc");
    collect = runInNewContext("globalThis.gc") as Collect | undefined;
    setFlagsFromString("--no-expose-gc");
  }
  return collect;
}
