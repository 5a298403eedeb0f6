/** Puts what lasts from one time to another into rows, so that nothing lies on top of something else. */
import type { BlockRange } from "../../base/time-range.ts";

export interface Placed<Item> {
  readonly item: Item;
  /** From 0 on, downwards. */
  readonly row: number;
}

/** Each one into the first row that has room: as few rows as can be. Of those that begin together, the longest comes first. */
export function inRows<Item>(
  items: readonly Item[],
  rangeOf: (item: Item) => BlockRange,
): Placed<Item>[] {
  const sorted = items
    .map((item) => ({ item, range: rangeOf(item) }))
    .sort(
      (left, right) =>
        left.range.minTimeMs - right.range.minTimeMs ||
        right.range.maxTimeMs - left.range.maxTimeMs,
    );
  const ends: number[] = [];
  return sorted.map(({ item, range }) => {
    const free = ends.findIndex((endMs) => endMs <= range.minTimeMs);
    const row = free < 0 ? ends.length : free;
    ends[row] = range.maxTimeMs;
    return { item, row };
  });
}
