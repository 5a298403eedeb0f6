/** Sets of ring keys as first key, last key, first key, …, ascending. */
import type { RingView } from "../../ring/ring-view.ts";

const LAST_KEY = 0xffff_ffff;
const rangesOfView = new WeakMap<RingView, Map<string, readonly number[]>>();

/** The keys of which an instance is one of the replicas, in the part of the ring that a tenant writes to. */
export function ownedKeyRanges(shard: RingView, id: string): readonly number[] {
  const known = rangesOfView.get(shard) ?? new Map<string, readonly number[]>();
  rangesOfView.set(shard, known);
  const ranges = known.get(id) ?? findRanges(shard, id);
  known.set(id, ranges);
  return ranges;
}

function findRanges(shard: RingView, id: string): number[] {
  // An owner that is down keeps its keys, since it will repair itself. One that is read-only or has not joined yet does not.
  const view = shard.subset(
    shard.members.filter(({ instance }) => instance.hasData && !instance.readOnly),
  );
  const ranges: number[] = [];
  let first = 0;
  for (const end of [...view.table.tokens, LAST_KEY + 1]) {
    if (end > first && view.owners(first).some(({ instance }) => instance.id === id)) {
      if (ranges.at(-1) === first - 1) ranges[ranges.length - 1] = end - 1;
      else ranges.push(first, end - 1);
    }
    first = end;
  }
  return ranges;
}

export function hasAllKeys(ranges: readonly number[]): boolean {
  return ranges[0] === 0 && ranges[1] === LAST_KEY;
}

export function hasKey(ranges: readonly number[], key: number): boolean {
  let [low, high] = [0, ranges.length >> 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (key > (ranges[2 * middle + 1] as number)) low = middle + 1;
    else high = middle;
  }
  return key >= (ranges[2 * low] ?? Infinity);
}
