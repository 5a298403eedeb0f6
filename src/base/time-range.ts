/** Both ends belong to the range, as in a query, a chunk or a tombstone. */
export interface TimeRange {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** The times of a block as its meta.json stores them: `maxTimeMs` is the first that is not in the block. */
export interface BlockRange {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** Timestamps are whole milliseconds, so the block [0, 7200000) holds the times 0 to 7199999. */
export function inclusive({ minTimeMs, maxTimeMs }: BlockRange): TimeRange {
  return { minTimeMs, maxTimeMs: maxTimeMs - 1 };
}

/** True also if the ranges share only an end. Pass a block through `inclusive` first. */
export function overlaps(left: TimeRange, right: TimeRange): boolean {
  return left.minTimeMs <= right.maxTimeMs && left.maxTimeMs >= right.minTimeMs;
}
