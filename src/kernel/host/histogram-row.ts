/** Histograms of a query outside of the kernel. The layouts are in layout/float-histogram.ts and assembly/query/float-histogram-rows.ts. */
import * as Histogram from "../layout/float-histogram.ts";

/** This is the reset hint of a gauge in remote write, whose numbers the records share. */
const GAUGE_HINT = 3;

/** One histogram. Only the kernel looks at its buckets. */
export type HistogramRecord = Uint8Array;

/** The histograms at the steps of a series. Never changed, so rows may be shared. */
export interface HistogramRow {
  readonly bytes: Uint8Array;
  /** A view of the first bytes: where each step's record begins, or 0. */
  readonly offsets: Uint32Array;
}

/** `bytes` must be aligned to 8. Undefined if there is no record. */
export function histogramRow(bytes: Uint8Array, steps: number): HistogramRow | undefined {
  if (bytes.length <= tableBytes(steps)) return undefined;
  return { bytes, offsets: new Uint32Array(bytes.buffer, bytes.byteOffset, steps) };
}

function tableBytes(steps: number): number {
  return 8 * Math.ceil(steps / 2);
}

export function recordAtOffset(bytes: Uint8Array, offset: number): HistogramRecord {
  return bytes.subarray(offset, offset + recordBytes(bytes, offset));
}

export function recordAt(row: HistogramRow | undefined, step: number): HistogramRecord | undefined {
  const offset = row?.offsets[step] ?? 0;
  return row === undefined || offset === 0 ? undefined : recordAtOffset(row.bytes, offset);
}

function wordAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

function recordBytes(bytes: Uint8Array, at: number): number {
  const buckets =
    (wordAt(bytes, at + Histogram.POSITIVES) >>> 0) +
    (wordAt(bytes, at + Histogram.NEGATIVES) >>> 0);
  return (
    Histogram.COUNTS +
    8 * (buckets + Math.ceil(buckets / 2) + (wordAt(bytes, at + Histogram.CUSTOMS) >>> 0))
  );
}

/** A record that is repeated at consecutive steps is stored once. */
export function rowOfRecords(
  records: readonly (HistogramRecord | undefined)[],
): HistogramRow | undefined {
  const offsets = new Uint32Array(records.length);
  let size = tableBytes(records.length);
  for (const [step, record] of records.entries()) {
    if (record === undefined) continue;
    const isRepeated = record === records[step - 1];
    offsets[step] = isRepeated ? offsets[step - 1]! : size;
    if (!isRepeated) size += record.length;
  }
  const bytes = new Uint8Array(size);
  bytes.set(new Uint8Array(offsets.buffer));
  for (const [step, record] of records.entries()) {
    if (record !== undefined && record !== records[step - 1]) bytes.set(record, offsets[step]);
  }
  return histogramRow(bytes, records.length);
}

/** Whether the kernel can safely read a row that came from another process. */
export function isWellFormedRow({ bytes, offsets }: HistogramRow): boolean {
  return offsets.every((at) => {
    if (at === 0) return true;
    if (at % 8 !== 0 || at < offsets.byteLength || at + Histogram.COUNTS > bytes.length)
      return false;
    const schema = wordAt(bytes, at + Histogram.SCHEMA);
    const isKnown = schema === Histogram.CUSTOM_SCHEMA || (schema >= -4 && schema <= 8);
    return isKnown && at + recordBytes(bytes, at) <= bytes.length;
  });
}

export function countAndSumOf(record: HistogramRecord): [count: number, sum: number] {
  const view = new DataView(record.buffer, record.byteOffset, Histogram.COUNTS);
  return [view.getFloat64(Histogram.COUNT, true), view.getFloat64(Histogram.SUM, true)];
}

/** Changes the record's hint. A counter's reset is then found by comparing its buckets with those of the sample before it. */
export function setGauge(
  record: HistogramRecord,
  isGauge = record[Histogram.HINT] === GAUGE_HINT,
): void {
  record[Histogram.HINT] = isGauge ? GAUGE_HINT : 0;
}

/** Returns a histogram without observations that has the record's schema and bounds. */
export function emptyLike(record: HistogramRecord): HistogramRecord {
  const boundBytes = 8 * wordAt(record, Histogram.CUSTOMS);
  const empty = new Uint8Array(Histogram.COUNTS + boundBytes);
  empty.set(record.subarray(0, Histogram.COUNT));
  empty.fill(0, Histogram.POSITIVES, Histogram.CUSTOMS);
  empty.set(record.subarray(record.length - boundBytes), Histogram.COUNTS);
  return empty;
}
