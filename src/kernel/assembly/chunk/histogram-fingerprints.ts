/** Reads a histogram chunk as a float chunk of fingerprints, so that samples of any type can be compared. */
import { columnCount, columnTimes, columnValues, reserveColumns } from "./columns";
import { histogramRecord, histogramTime, newHistogramIterator, nextHistogram, openHistogramChunk } from "./histogram-read";
import * as H from "../histogram/record";
import { ERROR_TRUNCATED } from "../../layout/chunks";

let iterator: usize = 0;

/** Writes after the last sample of the columns. Stale markers and zeros keep their rank. Returns the count, or an error code. */
export function decodeFingerprints(encoding: u32, base: usize, length: u32): i32 {
  if (length < 2) return ERROR_TRUNCATED;
  if (iterator == 0) iterator = newHistogramIterator();
  const before = columnCount();
  reserveColumns(before + <u32>bswap<u16>(load<u16>(base)));
  openHistogramChunk(iterator, encoding, base, length);
  let count: u32 = 0;
  let status: i32;
  while ((status = nextHistogram(iterator)) > 0) {
    const record = histogramRecord(iterator);
    // The shift rules out NaN, whose bits the host cannot compare.
    const bits: u64 = H.isStaleRecord(record) ? H.STALE_SUM : H.isZeroRecord(record) ? 0 : H.fingerprint(record) >> 2;
    const at = (<usize>(before + count++)) << 3;
    store<f64>(columnTimes() + at, <f64>histogramTime(iterator));
    store<u64>(columnValues() + at, bits);
  }
  return status < 0 ? status : <i32>count;
}
