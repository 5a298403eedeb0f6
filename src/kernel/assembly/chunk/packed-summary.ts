/** The summary and the flags that belong to the values of a packed chunk. */
import * as F from "./packed-format";
import { PackedChunk } from "./packed-header";

/** Sets `first`, `last`, `min`, `max` and the stored flags from `count` values, at least one. */
export function summarize(chunk: PackedChunk, values: usize, count: i32): void {
  const end = values + (<usize>count << 3);
  const firstBits = load<u64>(values);
  let at = values;
  let differing: u64 = 0;
  // NaN loses every comparison, so the extremes begin at the first number.
  for (; at < end - 8 && isNaN<f64>(load<f64>(at)); at += 8) differing |= load<u64>(at) ^ firstBits;
  let previous = load<f64>(at);
  let lowest = previous;
  let highest = previous;
  let hasNaN: u32 = <u32>(at != values);
  let decreases: u32 = 0;
  for (; at < end; at += 8) {
    const value = load<f64>(at);
    differing |= load<u64>(at) ^ firstBits;
    hasNaN |= <u32>(value != value);
    decreases |= <u32>(value < previous);
    if (value < lowest) lowest = value;
    if (value > highest) highest = value;
    previous = value;
  }
  chunk.first = load<f64>(values);
  chunk.last = previous;
  chunk.min = lowest;
  chunk.max = highest;
  const hasExtremes = reinterpret<u64>(lowest) != firstBits || reinterpret<u64>(highest) != reinterpret<u64>(previous);
  chunk.flags =
    (differing == 0 ? F.PACKED_CONSTANT : 0) |
    (decreases != 0 ? F.PACKED_DECREASES : 0) |
    (hasNaN != 0 ? F.PACKED_NAN : 0) |
    (hasExtremes ? F.PACKED_EXTREMES : 0);
}

const ACTUAL: usize = memory.data(offsetof<PackedChunk>(), 8);

/** Whether the header tells the truth about the chunk's values. Lookups rely on it without seeing them. */
export function hasTrueSummary(chunk: PackedChunk, values: usize): bool {
  const actual = changetype<PackedChunk>(ACTUAL);
  summarize(actual, values, chunk.count);
  return (
    actual.flags == (chunk.flags & ~F.PACKED_REGULAR) &&
    isSame(actual.first, chunk.first) &&
    isSame(actual.last, chunk.last) &&
    isSame(actual.min, chunk.min) &&
    isSame(actual.max, chunk.max)
  );
}

function isSame(a: f64, b: f64): bool {
  return reinterpret<u64>(a) == reinterpret<u64>(b);
}
