/** Copies chosen rows or samples out of the columns of a batch. */
import type { HistogramColumn } from "../model/histogram.ts";
import type { SeriesBatch } from "../rpc/ingester.ts";

/** Entry i is `bytes[offsets[i] .. offsets[i + 1]]`. */
export type ByteColumn = NonNullable<SeriesBatch["labels"]>;

/** `rows` ascend. */
export function subset(batch: SeriesBatch, rows: Uint32Array): SeriesBatch {
  const samples = spansOf(batch.sampleOffsets, rows);
  const timestampsMs = new BigInt64Array(samples.total);
  const values = new Float64Array(samples.total);
  const ids = idsOf(batch.ids, rows);
  rows.forEach((row, index) => {
    const [from, to] = [batch.sampleOffsets[row] ?? 0, batch.sampleOffsets[row + 1] ?? 0];
    timestampsMs.set(batch.timestampsMs.subarray(from, to), samples.offsets[index]);
    values.set(batch.values.subarray(from, to), samples.offsets[index]);
  });
  const kept = { seriesCount: rows.length, ids, sampleOffsets: samples.offsets };
  const labels = batch.labels === undefined ? {} : { labels: selectBytes(batch.labels, rows) };
  const histograms = batch.histograms && histogramsOf(batch.histograms, samplesOf(batch, rows));
  const startAgesMs = batch.startAgesMs && startAgesOf(batch.startAgesMs, samplesOf(batch, rows));
  return {
    ...kept,
    timestampsMs,
    values,
    ...labels,
    ...(histograms && { histograms }),
    ...(startAgesMs && { startAgesMs }),
    ...(batch.isRuleResult && { isRuleResult: true }),
    ...(batch.isClaim && { isClaim: true }),
    ...(batch.intervalsMs && { intervalsMs: ofRows(batch.intervalsMs, rows) }),
    ...(batch.replicaHashes && { replicaHashes: ofRows(batch.replicaHashes, rows) }),
  };
}

/** Undefined `rows`: all. */
export function ofRows(
  column: Uint16Array | undefined,
  rows: Uint32Array | undefined,
): Uint16Array | undefined {
  return column && rows ? Uint16Array.from(rows, (row) => column[row] ?? 0) : column;
}

function samplesOf({ sampleOffsets }: SeriesBatch, rows: Uint32Array): Uint32Array {
  const { offsets, total } = spansOf(sampleOffsets, rows);
  const samples = new Uint32Array(total);
  rows.forEach((row, index) => {
    let sample = sampleOffsets[row] ?? 0;
    for (let at = offsets[index] ?? 0; at < (offsets[index + 1] ?? 0); at++) samples[at] = sample++;
  });
  return samples;
}

/** The column of these samples, copied; undefined if all are floats. */
export function histogramsOf(
  column: HistogramColumn,
  samples: Uint32Array,
): HistogramColumn | undefined {
  const kept = selectBytes(column, samples);
  return kept.bytes.length === 0 ? undefined : kept;
}

export function startAgesOf(column: Uint32Array, samples: Uint32Array): Uint32Array {
  return samples.map((sample) => column[sample] ?? 0);
}

export function idsOf(ids: Uint8Array, rows: Uint32Array): Uint8Array {
  const kept = new Uint8Array(16 * rows.length);
  rows.forEach((row, index) => {
    kept.set(ids.subarray(16 * row, 16 * row + 16), 16 * index);
  });
  return kept;
}

export function selectBytes({ bytes, offsets }: ByteColumn, rows: Uint32Array): ByteColumn {
  const spans = spansOf(offsets, rows);
  const kept = new Uint8Array(spans.total);
  rows.forEach((row, index) => {
    kept.set(bytes.subarray(offsets[row], offsets[row + 1]), spans.offsets[index]);
  });
  return { bytes: kept, offsets: spans.offsets };
}

/** Where the spans of these rows begin when they lie one after the other, and where the last one ends. */
function spansOf(
  offsets: Uint32Array,
  rows: Uint32Array,
): { readonly offsets: Uint32Array; readonly total: number } {
  const spans = new Uint32Array(rows.length + 1);
  let total = 0;
  rows.forEach((row, index) => {
    spans[index] = total;
    total += (offsets[row + 1] ?? 0) - (offsets[row] ?? 0);
  });
  spans[rows.length] = total;
  return { offsets: spans, total };
}
