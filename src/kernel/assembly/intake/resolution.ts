/** Lowers the schema of an exponential histogram until it can be stored and has few enough buckets. Each step merges pairs. */
import { reserve, setBufferLength } from "../base/buffer";
import * as H from "../histogram/record";

const SCHEMA_MIN: i32 = -4;
export const SCHEMA_MAX: i32 = 8;

/**
 * The record with the highest schema that is below its own, at most SCHEMA_MAX and has at most `limit` buckets, in `buffer`; 0 if the
 * lowest schema has more.
 */
export function reduceResolution(record: usize, limit: u32, buffer: usize): usize {
  const positive = H.bucketIndexes(record, H.POSITIVE, 0);
  const negative = H.bucketIndexes(record, H.NEGATIVE, 1);
  const schema = load<i32>(record, H.SCHEMA);
  let steps = max<i32>(1, schema - SCHEMA_MAX);
  while (mergedCount(positive, steps) + mergedCount(negative, steps) > limit) {
    if (schema - ++steps < SCHEMA_MIN) return 0;
  }
  if (schema - steps < SCHEMA_MIN) return 0;
  setBufferLength(buffer, 0);
  const target = reserve(buffer, H.HEADER_BYTES + (min<u32>(limit, H.totalBuckets(record)) << 4));
  memory.copy(target, record, H.HEADER_BYTES);
  store<i32>(target, schema - steps, H.SCHEMA);
  // Where a part lies depends on the sizes of those before it.
  writeSpans(target, H.POSITIVE, positive, steps);
  writeSpans(target, H.NEGATIVE, negative, steps);
  writeBuckets(target, record, H.POSITIVE, positive, steps);
  writeBuckets(target, record, H.NEGATIVE, negative, steps);
  return target;
}

/** Bucket i ends at base^i, so indexes are rounded up. */
function mergedIndex(at: usize, steps: i32): i64 {
  return ((load<i64>(at) - 1) >> steps) + 1;
}

function mergedCount(indexes: usize, steps: i32): u32 {
  let count: u32 = 0;
  for (let at = indexes; load<i64>(at) != i64.MAX_VALUE; at += 8) {
    if (at == indexes || mergedIndex(at, steps) != mergedIndex(at - 8, steps)) count++;
  }
  return count;
}

function writeSpans(target: usize, side: u32, indexes: usize, steps: i32): void {
  const first = H.spansOf(target, side);
  let end = first;
  let next: i64 = 0;
  for (let at = indexes; load<i64>(at) != i64.MAX_VALUE; at += 8) {
    const index = mergedIndex(at, steps);
    if (end == first || index > next) {
      store<i32>(end, <i32>(index - next));
      store<u32>(end, 1, 4);
      end += 8;
    } else if (index == next) store<u32>(end - 4, load<u32>(end - 4) + 1);
    next = index + 1;
  }
  store<u32>(target + (side << 2), <u32>(end - first) >> 3, H.SPAN_COUNTS);
  store<u32>(target + (side << 2), mergedCount(indexes, steps), H.BUCKET_COUNTS);
}

function writeBuckets(target: usize, source: usize, side: u32, indexes: usize, steps: i32): void {
  let from = H.bucketsOf(source, side);
  let to = H.bucketsOf(target, side) - 8;
  for (let at = indexes; load<i64>(at) != i64.MAX_VALUE; at += 8, from += 8) {
    if (at == indexes || mergedIndex(at, steps) != mergedIndex(at - 8, steps)) {
      to += 8;
      store<u64>(to, load<u64>(from));
    } else if (H.isFloat(source)) store<f64>(to, load<f64>(to) + load<f64>(from));
    else store<u64>(to, load<u64>(to) + load<u64>(from));
  }
}
