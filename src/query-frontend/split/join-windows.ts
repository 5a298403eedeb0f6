/**
 * Pieces of a day let many threads work on one query, and cost something each: it is parsed again, and blocks are looked up again. Where a day
 * has little to read, neighbours are asked for as one. Pure functions.
 */
import { maxOf } from "../../base/arrays.ts";
import type { QueryWindow } from "../../query/window.ts";

/** Takes some 20 ms: a piece of its own costs one or two more. */
const SAMPLES_WANTED = 1_000_000;
/** Other days may have more to read. */
const JOINED_MAX = 8;

/** The longest one, of these the newest: what it reads tells what others will. */
export function typicalWindow(windows: readonly QueryWindow[]): QueryWindow | undefined {
  const longestMs = maxOf(windows.map(lengthMs));
  return windows.findLast((window) => lengthMs(window) === longestMs);
}

/** `typical` has read so many samples. Windows are in the order of time; none is cut. */
export function joinWindows(
  windows: readonly QueryWindow[],
  typical: QueryWindow,
  samples: number,
): QueryWindow[] {
  const times = Math.min(JOINED_MAX, SAMPLES_WANTED / Math.max(1, samples));
  const joined: QueryWindow[] = [];
  for (const window of windows) {
    const last = joined.at(-1);
    const both = last && { ...last, endMs: window.endMs };
    const isNext = last?.endMs === window.startMs - window.stepMs;
    if (isNext && both && lengthMs(both) <= times * lengthMs(typical))
      joined[joined.length - 1] = both;
    else joined.push(window);
  }
  return joined;
}

/** Of all its steps. */
function lengthMs({ startMs, endMs, stepMs }: QueryWindow): number {
  return endMs - startMs + stepMs;
}
