/** Divides a split into cached extents and gaps. */
import type { QueryWindow } from "../../query/window.ts";

/** A run of evaluated steps; both bounds are steps. */
export interface Extent {
  readonly startMs: number;
  readonly endMs: number;
}

interface Coverage<Known extends Extent> {
  readonly found: readonly Found<Known>[];
  readonly gaps: readonly QueryWindow[];
}

export interface Found<Known extends Extent> {
  readonly extent: Known;
  /** The requested part of the extent. */
  readonly window: QueryWindow;
}

/** Steps to evaluate. */
export interface Gap {
  readonly window: QueryWindow;
  readonly isCacheable: boolean;
}

/** A shorter cacheable gap joins the uncacheable tail, saving a query and a cache write. */
const CACHEABLE_MIN_MS = 10 * 60_000;

/** `cacheable`: the steps of the split that may be cached. `extents` are sorted and disjoint. */
export function coverSplit<Known extends Extent>(
  extents: readonly Known[],
  split: QueryWindow,
  cacheable: QueryWindow | undefined,
): { readonly found: readonly Found<Known>[]; readonly gaps: readonly Gap[] } {
  if (cacheable === undefined) return { found: [], gaps: [{ window: split, isCacheable: false }] };
  const { stepMs } = split;
  const { found, gaps } = coverage(extents, cacheable);
  const before = { startMs: split.startMs, endMs: cacheable.startMs - stepMs, stepMs };
  const after = { startMs: cacheable.endMs + stepMs, endMs: split.endMs, stepMs };
  const last = gaps.at(-1);
  const isJoined =
    last?.endMs === cacheable.endMs &&
    after.startMs <= after.endMs &&
    last.endMs - last.startMs < CACHEABLE_MIN_MS;
  const fresh = [before, isJoined ? { ...after, startMs: last.startMs } : after];
  return {
    found,
    gaps: [
      ...(isJoined ? gaps.slice(0, -1) : gaps).map((window) => ({ window, isCacheable: true })),
      ...fresh
        .filter(({ startMs, endMs }) => startMs <= endMs)
        .map((window) => ({ window, isCacheable: false })),
    ],
  };
}

function coverage<Known extends Extent>(
  extents: readonly Known[],
  { startMs, endMs, stepMs }: QueryWindow,
): Coverage<Known> {
  const found: Found<Known>[] = [];
  const gaps: QueryWindow[] = [];
  let nextMs = startMs;
  for (const extent of extents) {
    if (extent.endMs < nextMs || extent.startMs > endMs) continue;
    const fromMs = Math.max(nextMs, extent.startMs);
    if (fromMs > nextMs) gaps.push({ startMs: nextMs, endMs: fromMs - stepMs, stepMs });
    const toMs = Math.min(endMs, extent.endMs);
    found.push({ extent, window: { startMs: fromMs, endMs: toMs, stepMs } });
    nextMs = toMs + stepMs;
  }
  if (nextMs <= endMs) gaps.push({ startMs: nextMs, endMs, stepMs });
  return { found, gaps };
}

/** Sorts extents and groups the adjacent ones. */
export function neighbours<Known extends Extent>(
  extents: readonly Known[],
  stepMs: number,
): Known[][] {
  const groups: Known[][] = [];
  let endMs = Number.NaN;
  for (const extent of extents.toSorted((left, right) => left.startMs - right.startMs)) {
    if (extent.startMs === endMs + stepMs) groups.at(-1)?.push(extent);
    else groups.push([extent]);
    endMs = extent.endMs;
  }
  return groups;
}
