/** The limit on the series of one metric name. The postings of its `__name__` pair give the count, so there is nothing to restore or collect. */
import { addressOf, newBuffer, reserve } from "../base/guarded-buffer";
import { isUncounted, seriesUncounted } from "./hidden-parts";
import { findName, findPair, pairRecord } from "./label-index";
import * as R from "../base/reader";
import { refsAddress } from "./postings";
import { tryRecord } from "./series";
import { POSTINGS, POSTINGS_COUNT } from "../../layout/head-reads";

/** 0: no limit. */
let seriesMax: u32 = 0;
/** Metric names that it does not apply to, each followed by a comma. */
let exempt: usize = 0;
let exemptLength: u32 = 0;
/** An append resumes its scan here: the first `scanned` postings of `scannedPair` have `scannedUncounted` series that do not count. */
let scannedPair: i32 = -1;
let scanned: u32 = 0;
let scannedUncounted: u32 = 0;

/** For the next appends. Returns where the host writes the exempt names. */
export function limitSeriesPerMetric(max: u32, namesLength: u32): usize {
  seriesMax = max;
  exemptLength = namesLength;
  scannedPair = -1;
  if (namesLength == 0) return 0;
  if (exempt == 0) exempt = newBuffer();
  return reserve(exempt, 0, namesLength);
}

/** Whether a new series with these canonical label bytes is one too many. */
export function isMetricFull(at: usize, end: usize): bool {
  if (seriesMax == 0) return false;
  const reader = R.open(at, end);
  while (!R.atEnd(reader)) {
    const nameLength = R.readSlice(reader);
    const name = R.sliceAddress;
    const length = R.readSlice(reader);
    // "__name__", little-endian.
    if (nameLength != 8 || load<u64>(name) != 0x5f5f656d616e5f5f) continue;
    const nameId = findName(name, nameLength);
    const pair = nameId < 0 ? -1 : findPair(nameId, R.sliceAddress, length);
    if (pair < 0 || load<u32>(pairRecord(pair), POSTINGS_COUNT) < seriesMax) return false;
    return !isExempt(R.sliceAddress, length) && countedSeries(pair) >= seriesMax;
  }
  return false;
}

function countedSeries(pair: i32): u32 {
  const count = load<u32>(pairRecord(pair), POSTINGS_COUNT);
  if (seriesUncounted() == 0) return count;
  if (pair != scannedPair) {
    scannedPair = pair;
    scanned = 0;
    scannedUncounted = 0;
  }
  const refs = refsAddress(pairRecord(pair) + POSTINGS);
  for (; scanned < count; scanned++) {
    const ref = load<u32>(refs + (<usize>scanned << 2));
    const record = tryRecord(ref);
    if (record != 0 && isUncounted(ref, record)) scannedUncounted++;
  }
  return count - scannedUncounted;
}

function isExempt(name: usize, length: usize): bool {
  if (exemptLength == 0) return false;
  let start = addressOf(exempt);
  const end = start + exemptLength;
  for (let at = start; at < end; at++) {
    if (load<u8>(at) != 0x2c) continue;
    if (at - start == length && memory.compare(start, name, length) == 0) return true;
    start = at + 1;
  }
  return false;
}
