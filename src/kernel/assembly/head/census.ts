/** Counts for metrics and statistics, over a range of refs. */
import { lastRecord } from "../chunk/histogram-state";
import { totalBuckets } from "../histogram/record";
import { isUncounted } from "./hidden-parts";
import { oldestTime } from "./oldest-time";
import { lateCount, lateSamples, OOO_SAMPLE } from "./out-of-order";
import { endsInHistogram, openHistograms } from "./open-histograms";
import * as S from "./series";
import { CENSUS_BUCKETS, CENSUS_CHUNKS, CENSUS_HISTOGRAMS, EXTENT_MAX_TIME, EXTENT_MIN_TIME } from "../../layout/head-reads";

/**
 * Writes four f64 to `out`: the counted series whose last in-order sample is not older than `since`, those of them that end in a
 * histogram, the buckets of these histograms, and the chunks of all series. Samples that came late are in no chunk.
 */
export function census(since: i64, fromRef: u32, toRef: u32, out: usize): void {
  let active: u32 = 0;
  let histograms: u32 = 0;
  let buckets: f64 = 0;
  let chunks: u32 = 0;
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    chunks += chunkCount(record);
    if (load<i64>(record, S.LAST_TIME) < since || isUncounted(ref, record, since)) continue;
    active++;
    if (!endsInHistogram(record)) continue;
    histograms++;
    const state = openHistograms(record);
    if (state != 0) buckets += <f64>totalBuckets(lastRecord(state));
  }
  store<f64>(out, <f64>active);
  store<f64>(out, <f64>histograms, CENSUS_HISTOGRAMS);
  store<f64>(out, buckets, CENSUS_BUCKETS);
  store<f64>(out, <f64>chunks, CENSUS_CHUNKS);
}

/** Refs in [fromRef, toRef) of the series whose last in-order sample is not older than `since`, ascending, u32. */
export function listActive(since: i64, fromRef: u32, toRef: u32, isCounted: bool, out: usize): u32 {
  let active: u32 = 0;
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    if (load<i64>(record, S.LAST_TIME) < since || (isCounted && isUncounted(ref, record, since))) continue;
    store<u32>(out + (<usize>active << 2), ref);
    active++;
  }
  return active;
}

/** Replaces `count` refs by three f64: their chunks, and their oldest and newest time. Without samples the oldest is the later one. */
export function extentOf(refs: usize, count: u32): void {
  let chunks: u32 = 0;
  let oldest = i64.MAX_VALUE;
  let newest = i64.MIN_VALUE;
  const end = S.seriesEnd();
  for (let i: u32 = 0; i < count; i++) {
    const ref = load<u32>(refs + (<usize>i << 2));
    if (ref >= end || S.nextLive(ref, ref + 1) != ref) continue;
    const record = S.recordOf(ref);
    chunks += chunkCount(record);
    oldest = oldestTime(record, oldest);
    newest = max<i64>(newest, load<i64>(record, S.LAST_TIME));
    const late = lateCount(record);
    if (late != 0) newest = max<i64>(newest, load<i64>(lateSamples(record) + <usize>(late - 1) * OOO_SAMPLE));
  }
  store<f64>(refs, <f64>chunks);
  store<f64>(refs, <f64>oldest, EXTENT_MIN_TIME);
  store<f64>(refs, <f64>newest, EXTENT_MAX_TIME);
}

function chunkCount(record: usize): u32 {
  return load<u32>(record, S.CLOSED_COUNT) + (load<u32>(record, S.OPEN_CHUNK) != 0 ? 1 : 0);
}
