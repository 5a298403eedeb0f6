/**
 * The JavaScript heap of a thread. Node ends a thread whose heap is full, and the process lives on; but where a single allocation of more
 * than 16 MB finds no room then, V8 ends the process (github.com/nodejs/node/issues/47224). A Map of a million keys needs such a one when it
 * grows. So who may fill a heap looks in time whether it is full.
 */
import { getHeapStatistics } from "node:v8";
import { resourceLimits } from "node:worker_threads";
import { OpError } from "../base/errors.ts";
import { collectGarbage } from "./collect-garbage.ts";
import { anonymousBytes, memoryBytes } from "./process-limits.ts";

/** What V8 adds to the limit of old objects for new ones. */
const YOUNG_MAX_BYTES = (resourceLimits.maxYoungGenerationSizeMb ?? 0) * 2 ** 20;
const KEPT_FREE_BYTES = 32 * 2 ** 20;
const GARBAGE_BYTES_MAX = memoryBytes() / 32;
/** The rest is for what grows in one step. */
const USED_SHARE_MAX = 0.8;
/** Of what is in use after a collection. With less between the two, a thread would do nothing but collect. */
const LIVE_SHARE_MAX = 0.7;

/** Throws OpError "execution". Takes half a microsecond, and a collection if the heap seems to be full. */
export function checkHeap(): void {
  if (usedShare() < USED_SHARE_MAX) return;
  collectGarbage("regular");
  if (usedShare() > LIVE_SHARE_MAX) throw heapIsFull();
}

/**
 * For one job. The result is given what the job has reserved, and returns what it really keeps if that is more. It also keeps the
 * job's garbage, which V8 would let grow to a multiple of that, within a small part of the memory.
 */
export function heapMeter(): (reservedBytes: number) => number {
  let leastBytes = allocatedBytes();
  return (reservedBytes) => {
    if (allocatedBytes() - leastBytes <= reservedBytes + GARBAGE_BYTES_MAX) return reservedBytes;
    collectGarbage("regular");
    leastBytes = Math.min(leastBytes, allocatedBytes());
    return Math.max(reservedBytes, allocatedBytes() - leastBytes);
  };
}

/** Whether the system would give the process so much more, and leave it some for pushes. */
export function hasRoomFor(bytes: number): boolean {
  const fits = (): boolean => anonymousBytes() + bytes + KEPT_FREE_BYTES <= memoryBytes();
  if (fits()) return true;
  // Buffers are freed in the background after a collection, and the next one waits for that.
  collectGarbage("regular");
  collectGarbage("regular");
  return fits();
}

export function allocatedBytes(): number {
  const heap = getHeapStatistics();
  return heap.used_heap_size + heap.external_memory;
}

function usedShare(): number {
  const { used_heap_size: usedBytes, heap_size_limit: limitBytes } = getHeapStatistics();
  return usedBytes / (limitBytes - YOUNG_MAX_BYTES);
}

export function heapIsFull(cause?: Error): OpError<"execution"> {
  const message =
    "a worker thread ran out of JavaScript heap: query fewer series, or start the process with a larger --max-old-space-size in NODE_OPTIONS";
  return new OpError("execution", message, {}, { cause });
}
