/** Between refs and SeriesIds, many at a time. */
import { endsInHistogram } from "./open-histograms";
import { findSeries, ID_HIGH, LAST_TIME, LAST_VALUE, recordOf, tryRecord } from "./series";

/** Writes 20 bytes for each live series in [fromRef, toRef): its id, then its ref. Returns how many. */
export function listIds(fromRef: u32, toRef: u32, out: usize): u32 {
  let count: u32 = 0;
  for (let ref = fromRef; ref < toRef; ref++) {
    const record = tryRecord(ref);
    if (record == 0) continue;
    const at = out + <usize>count * 20;
    store<u64>(at, load<u64>(record));
    store<u64>(at, load<u64>(record, ID_HIGH), 8);
    store<u32>(at, ref, 16);
    count++;
  }
  return count;
}

/** Replaces `count` ids of 16 bytes by as many i32: the ref of each, or -1. */
export function findRefs(ids: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const id = ids + (i << 4);
    store<i32>(ids + (i << 2), findSeries(load<u64>(id), load<u64>(id, 8)));
  }
}

/** Replaces each of `count` ids by the time and value of its last sample. The time is i64.MIN_VALUE if there is none, or it is a histogram. */
export function findLastSamples(ids: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const id = ids + (i << 4);
    const ref = findSeries(load<u64>(id), load<u64>(id, 8));
    const isFloat = ref >= 0 && !endsInHistogram(recordOf(ref));
    store<i64>(id, !isFloat ? i64.MIN_VALUE : load<i64>(recordOf(ref), LAST_TIME));
    store<u64>(id, !isFloat ? 0 : load<u64>(recordOf(ref), LAST_VALUE), 8);
  }
}
