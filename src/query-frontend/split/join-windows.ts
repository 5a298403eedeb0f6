/** Joins adjacent splits into jobs, since each job repeats parsing and the lookups in its blocks. */
import { maxOf } from "../../base/arrays.ts";
import type { QueryWindow } from "../../query/window.ts";

export interface Job {
  readonly window: QueryWindow;
  /** The windows that it joins, in time order. */
  readonly parts: readonly QueryWindow[];
}

/** The window to probe: the newest of the longest. */
export function typicalWindow(windows: readonly QueryWindow[]): QueryWindow | undefined {
  const longestMs = maxOf(windows.map(lengthMs));
  return windows.findLast((window) => lengthMs(window) === longestMs);
}

/**
 * `windows` are in time order. Adjacent ones that are too long for one job are cut at multiples of
 * `intervalMs` times a power of two, which is where merged blocks end.
 */
export function joinWindows(
  windows: readonly QueryWindow[],
  lengthMaxMs: number,
  intervalMs: number,
): Job[] {
  const unitMs = intervalMs * 2 ** Math.floor(Math.log2(lengthMaxMs / intervalMs));
  const unitOf = ({ startMs }: QueryWindow): number => Math.floor(startMs / unitMs);
  const fits = (window: QueryWindow): boolean => lengthMs(window) <= lengthMaxMs;
  return joined(windows, () => true).flatMap((run) =>
    fits(run.window)
      ? run
      : joined(run.parts, (both, next) => fits(both) && unitOf(both) === unitOf(next)),
  );
}

function joined(
  windows: readonly QueryWindow[],
  mayJoin: (both: QueryWindow, next: QueryWindow) => boolean,
): Job[] {
  const jobs: { window: QueryWindow; parts: QueryWindow[] }[] = [];
  for (const next of windows) {
    const last = jobs.at(-1);
    const { startMs, endMs, stepMs } = next;
    const both = { startMs: last?.window.startMs ?? startMs, endMs, stepMs };
    if (last?.window.endMs === startMs - stepMs && mayJoin(both, next)) {
      last.window = both;
      last.parts.push(next);
    } else jobs.push({ window: next, parts: [next] });
  }
  return jobs;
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

export function lengthMs({ startMs, endMs, stepMs }: QueryWindow): number {
  return endMs - startMs + stepMs;
}
