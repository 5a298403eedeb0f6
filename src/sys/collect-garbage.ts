import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Less than this is left to V8. */
const BYTES_KEPT = 2 ** 29;
/** A body that arrives in several chunks is in memory twice. */
const YOUNG_BYTES_MAX = 12 * 2 ** 20;

type Collect = (options: object) => void;

let collect: Collect | undefined;

/**
 * For threads of a pool, at the end of a job: until the next one they stand still, and V8 with them. Gigabytes that a large query has left would
 * stay for as long.
 */
export function collectLargeGarbage(): void {
  const { total_heap_size: heapBytes, external_memory: outsideBytes } = getHeapStatistics();
  if (heapBytes + outsideBytes < BYTES_KEPT) return;
  // Others leave the pages in a pool.
  collectGarbage("last-resort");
}

export function collectGarbage(flavor: "regular" | "last-resort"): void {
  collector()({ type: "major", execution: "sync", flavor });
}

/**
 * V8 starts a major collection after every 64 MB of new buffers, and a minor one only when the JavaScript heap asks for it. Request bodies
 * die young, so a minor collection in time saves the major ones. The result is called with the size of each body.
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

function collector(): Collect {
  if (collect !== undefined) return collect;
  // The function is there in contexts that are made after the flag. The compile cache is valid only for the same flags.
  setFlagsFromString("--expose-gc");
  collect = runInNewContext("gc") as Collect;
  setFlagsFromString("--no-expose-gc");
  return collect;
}
