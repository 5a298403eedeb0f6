/** Histogram records (float-histogram.ts) with different custom bounds. They can be compared and added at the bounds that both have. */
import {
  areWordsEqual,
  bucketsOf,
  closeRecord,
  countAddress,
  customsOf,
  indexAt,
  indexesOf,
  makeRoom,
  recordBytes,
  recordIn,
  setRegister,
} from "./float-histogram";
import { timeAt } from "./window-state";
import { COUNTS, CUSTOMS } from "../../layout/float-histogram";

const WIDENED = memory.data(8, 8);

/** Also true of two exponential histograms. */
export function hasSameBounds(a: usize, b: usize): bool {
  const bounds = load<u32>(a, CUSTOMS);
  return bounds == load<u32>(b, CUSTOMS) && areWordsEqual(customsOf(a), customsOf(b), <usize>bounds << 3);
}

/** Drops the bounds of `h` that `other` lacks, and merges the buckets on both sides of each. */
export function keepCommonBounds(h: usize, other: usize): void {
  const indexes = indexesOf(h);
  const customs = customsOf(h);
  const bounds = load<u32>(h, CUSTOMS);
  const buckets = bucketsOf(h);
  const otherCustoms = customsOf(other);
  const otherBounds = load<u32>(other, CUSTOMS);
  let common: u32 = 0;
  let kept: u32 = 0;
  for (let bound: u32 = 0, i: u32 = 0, k: u32 = 0; bound <= bounds; bound++) {
    for (; i < buckets && (bound == bounds || indexAt(indexes, i) <= <i32>bound); i++) {
      let count = load<f64>(countAddress(h, i));
      if (kept > 0 && indexAt(indexes, kept - 1) == <i32>common) count += load<f64>(countAddress(h, --kept));
      store<f64>(countAddress(h, kept), count);
      store<i32>(indexes + (<usize>(kept++) << 2), common);
    }
    if (bound == bounds) break;
    const value = timeAt(customs, bound);
    while (k < otherBounds && timeAt(otherCustoms, k) < value) k++;
    if (k < otherBounds && timeAt(otherCustoms, k) == value) store<f64>(customs + (<usize>(common++) << 3), value);
  }
  store<u32>(h, common, CUSTOMS);
  closeRecord(h, kept, kept, indexes, customs);
}

/** Gives the register the bounds of `other`, which include its own. Each count stays with its upper bound. */
export function adoptBounds(register: usize, other: usize): void {
  const h = recordIn(register);
  const buckets = bucketsOf(h);
  const bounds = load<u32>(other, CUSTOMS);
  const widened = makeRoom(WIDENED, recordBytes(buckets, bounds));
  memory.copy(widened, h, COUNTS + (<usize>buckets << 3));
  store<u32>(widened, bounds, CUSTOMS);
  const indexes = indexesOf(widened);
  for (let i: u32 = 0, k: u32 = 0; i < buckets; i++) {
    const index = <u32>indexAt(indexesOf(h), i);
    const upper = index < load<u32>(h, CUSTOMS) ? timeAt(customsOf(h), index) : Infinity;
    while (k < bounds && timeAt(customsOf(other), k) < upper) k++;
    store<i32>(indexes + (<usize>i << 2), k);
  }
  closeRecord(widened, buckets, buckets, indexes, customsOf(other));
  setRegister(register, widened);
}
