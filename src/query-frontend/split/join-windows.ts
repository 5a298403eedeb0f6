/** Joins adjacent splits that read few samples, since each repeats parsing and block lookup. */
import { maxOf } from "../../base/arrays.ts";
import type { QueryWindow } from "../../query/window.ts";

/** About 20 ms of work, against 1 to 2 ms of overhead per split. */
const SAMPLES_WANTED = 1_000_000;
/** Other windows may read more than the probe. */
const JOINED_MAX = 8;

/** The window to probe: the newest of the longest. */
export function typicalWindow(windows: readonly QueryWindow[]): QueryWindow | undefined {
  const longestMs = maxOf(windows.map(lengthMs));
  return windows.findLast((window) => lengthMs(window) === longestMs);
}

/** `samples`: the number that `typical` read. `windows` are in time order. */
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

/** As many windows over the same steps, equally long, so that they finish together. `windows` are adjacent and in time order. */
export function evenWindows(windows: readonly QueryWindow[]): QueryWindow[] {
  const [first, last] = [windows[0], windows.at(-1)];
  if (first === undefined || last === undefined) return [];
  const { startMs, stepMs } = first;
  const steps = lengthMs({ ...first, endMs: last.endMs }) / stepMs;
  const startOf = (i: number): number =>
    startMs + Math.floor((i * steps) / windows.length) * stepMs;
  return windows.map((_, i) => ({ startMs: startOf(i), endMs: startOf(i + 1) - stepMs, stepMs }));
}

function lengthMs({ startMs, endMs, stepMs }: QueryWindow): number {
  return endMs - startMs + stepMs;
}
