/** An instant vector as typed columns, which pass between threads without JSON. */
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { histogramOfRecord } from "../../kernel/host/histogram-record.ts";
import type { HistogramRecord } from "../../kernel/host/histogram-row.ts";
import type { Histogram } from "../../model/histogram.ts";
import type { Label, Labels } from "../../model/labels.ts";
import type { ResultData } from "./engine.ts";
import type { LabelSet, LabelTable } from "./label-table.ts";

export interface PackedVector {
  /** Each distinct label once. */
  readonly names: readonly string[];
  readonly texts: readonly string[];
  /** Series i has the labels refs[offsets[i] .. offsets[i + 1]]. */
  readonly refs: Uint32Array;
  readonly offsets: Uint32Array;
  readonly values: Float64Array;
  /** By index, in place of the value. */
  readonly histograms: ReadonlyMap<number, HistogramRecord>;
  /** A range query has a value for each point, and those of series i end at `ends[i]`. */
  readonly points?: { readonly ends: Uint32Array; readonly timesMs: Float64Array };
}

export interface Sample {
  readonly labels: Labels;
  readonly value: number | Histogram;
  /** Only a range query sets it. The samples of a series are then together, and share their `labels`. */
  readonly timeMs?: number;
}

/** About what a series takes once it is unpacked, and each of its labels. */
const SERIES_BYTES = 96;
const LABEL_BYTES = 12;
const POINT_BYTES = 12;
const SERIES_PER_STEP = 512;

/** A scalar becomes one sample without labels. `checkSize` is told the size first, and may throw. */
export function packVector(data: ResultData, checkSize: (bytes: number) => void): PackedVector {
  if (data.kind === "scalar") {
    const columns = { refs: new Uint32Array(0), offsets: new Uint32Array(2) };
    const values = Float64Array.of(data.value);
    return { names: [], texts: [], ...columns, values, histograms: new Map() };
  }
  if (data.kind === "grid") return packGrid(data, checkSize);
  if (data.kind !== "vector") {
    throw new OpError("execution", "rule result is not a vector or scalar");
  }
  const histograms = new Map<number, HistogramRecord>();
  let histogramBytes = 0;
  for (const [at, record] of data.histograms) {
    // A view would take its whole buffer along.
    histograms.set(at, Uint8Array.from(record));
    histogramBytes += record.length;
  }
  const labels = packLabels(data.table, data.labels, (bytes) => checkSize(bytes + histogramBytes));
  return { ...labels, values: data.values.slice(0, data.labels.length), histograms };
}

/** The result has no values yet. */
export function packLabels(
  { sets, pairs, symbols }: LabelTable,
  labels: readonly LabelSet[],
  checkSize: (bytes: number) => void,
): PackedVector {
  const names: string[] = [];
  const texts: string[] = [];
  const offsets = new Uint32Array(labels.length + 1);
  for (const [at, set] of labels.entries()) {
    offsets[at + 1] = offsets[at]! + sets.ends[set]! - sets.starts[set]!;
  }
  const refs = new Uint32Array(offsets[labels.length]!);
  const refOfPair = new Int32Array(pairs.size).fill(-1);
  let sizeBytes = SERIES_BYTES * labels.length;
  let end = 0;
  for (const set of labels) {
    for (let at = sets.starts[set]!; at < sets.ends[set]!; at++) {
      const pair = sets.items[at]!;
      if (refOfPair[pair] === -1) {
        const name = symbols.text(pairs.items[2 * pair]!);
        const value = symbols.text(pairs.items[2 * pair + 1]!);
        refOfPair[pair] = names.length;
        names.push(name);
        texts.push(value.toWellFormed());
        sizeBytes += name.length + value.length;
      }
      refs[end++] = refOfPair[pair]!;
    }
  }
  checkSize(sizeBytes + LABEL_BYTES * refs.length);
  return { names, texts, refs, offsets, values: new Float64Array(0), histograms: new Map() };
}

function packGrid(
  { table, grid, series }: ResultData & { readonly kind: "grid" },
  checkSize: (bytes: number) => void,
): PackedVector {
  const ends = new Uint32Array(series.length);
  let count = 0;
  for (const [at, one] of series.entries())
    ends[at] = count += one.steps.length + (one.histograms?.length ?? 0);
  const sets = series.map((one) => one.labels);
  const labels = packLabels(table, sets, (bytes) => checkSize(bytes + POINT_BYTES * count));
  const [values, timesMs] = [new Float64Array(count), new Float64Array(count)];
  const histograms = new Map<number, HistogramRecord>();
  let end = 0;
  for (const one of series) {
    values.set(one.values.subarray(0, one.steps.length), end);
    for (const step of one.steps) timesMs[end++] = grid.startMs + step * grid.stepMs;
    for (const { timeMs, record } of one.histograms ?? []) {
      histograms.set(end, Uint8Array.from(record));
      timesMs[end++] = timeMs;
    }
  }
  return { ...labels, values, histograms, points: { ends, timesMs } };
}

/** About what `unpackVector` allocates. */
export function unpackedBytes({ names, refs, values, offsets, histograms }: PackedVector): number {
  let bytes =
    SERIES_BYTES * (offsets.length - 1 + values.length) +
    LABEL_BYTES * refs.length +
    40 * names.length;
  for (const record of histograms.values()) bytes += 2 * record.length;
  return bytes;
}

export function* unpackVector(vector: PackedVector): Work<Sample[]> {
  const { names, texts, refs, offsets, values, histograms, points } = vector;
  const pairs: Label[] = [];
  const samples: Sample[] = [];
  for (let at = 0; at + 1 < offsets.length; at++) {
    const labels: Label[] = [];
    for (let next = offsets[at]!; next < offsets[at + 1]!; next++) {
      const ref = refs[next]!;
      labels.push((pairs[ref] ??= { name: names[ref]!, value: texts[ref]! }));
    }
    for (let point = samples.length; point < (points?.ends[at] ?? at + 1); point++) {
      if (point % SERIES_PER_STEP === SERIES_PER_STEP - 1) yield;
      const record = histograms.get(point);
      const value = record === undefined ? values[point]! : histogramOfRecord(record);
      samples.push(points ? { labels, value, timeMs: points.timesMs[point]! } : { labels, value });
    }
  }
  return samples;
}
