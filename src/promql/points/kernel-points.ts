/** Moves points out of the query kernel and into it. */
import type { TimeRange } from "../../base/time-range.ts";
import {
  countAndSumOf,
  type HistogramRecord,
  recordAt,
  rowOfRecords,
  setGauge,
} from "../../kernel/host/histogram-row.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import { countBefore, splitMarkers, writeMarker } from "../dedup/track.ts";
import type { EvalContext } from "../engine/eval-context.ts";
import type { LoadRange, SeriesReader } from "../engine/set-reader.ts";
import { hasWindows, windowTimes } from "../functions/spans/read-spans.ts";
import { POINT_BYTES, type Point, sampleAt } from "./point.ts";
import type { SampleSource } from "./read-points.ts";
import type { AddGrowth } from "./replica-lanes.ts";

/** What it returns counts towards the query's memory until `release`. */
export class KernelSamples implements SampleSource {
  readonly #context: EvalContext;
  readonly #reader: SeriesReader;
  readonly #load: LoadRange;
  #heldBytes = 0;

  /** `load` says how the function at hand reads an ordinary series. */
  constructor(context: EvalContext, reader: SeriesReader, load: LoadRange) {
    this.#context = context;
    this.#reader = reader;
    this.#load = { ...load, runs: undefined };
  }

  values(member: number, range: TimeRange, isDelta: boolean): Point[] {
    const { set } = this.#reader;
    const [from, to] = [set.chunkOffsets[member]!, set.chunkOffsets[member + 1]!];
    // The growth of deltas in a downsampled window is their sum.
    const shown = isDelta && this.#load.shown === "counter" ? { shown: "sum" as const } : {};
    const points = this.#read({ ...this.#load, ...range, ...shown }, (load) =>
      this.#context.kernel.loadChunks(set, from, to, load),
    );
    // A stored hint compares a histogram with its neighbour, which may be another writer's.
    for (const { histogram } of points) if (histogram !== undefined) setGauge(histogram, isDelta);
    return points;
  }

  starts(member: number, range: TimeRange): { times: Float64Array; values: Float64Array } {
    const { kernel } = this.#context;
    const { set } = this.#reader;
    const [from, to] = [set.chunkOffsets[member]!, set.chunkOffsets[member + 1]!];
    const load = { ...range, keepStale: false, shown: "min" as const };
    this.#hold(16 * kernel.loadChunks(set, from, to, load));
    const { times, values } = kernel.columns();
    const copy = { times: times.slice(), values: values.slice() };
    // Aggregates of packed times mean nothing.
    for (const [fromMs, toMs] of hasWindows(set, member) ? windowTimes(set, member) : [])
      copy.values.fill(Number.NaN, countBefore(times, fromMs), countBefore(times, toMs + 1));
    return copy;
  }

  ordinary(series: number): Point[] {
    const { kernel } = this.#context;
    const points = this.#read(this.#load, (load) => this.#reader.load(kernel, series, load));
    // Points may come between these samples, so their hints no longer hold.
    for (const { histogram } of points) if (histogram !== undefined) setGauge(histogram);
    return points;
  }

  readonly scaled = (histogram: HistogramRecord, times: number, per: number): HistogramRecord => {
    const record = this.#calculate("/", this.#calculate("*", histogram, times), per)!;
    setGauge(record, true);
    this.#hold(record.length);
    return record;
  };

  readonly addGrowth: AddGrowth = (base, from, to, share) => {
    const value = base.value + (to.value - from.value) * share;
    if ([base, from, to].every(({ histogram }) => histogram === undefined))
      return { ...base, value };
    const growth = this.#calculate("*", this.#calculate("-", to.histogram, from.histogram), share);
    const histogram = this.#calculate("+", base.histogram, growth);
    if (histogram !== undefined) setGauge(histogram, false);
    return histogram && { ...base, value, histogram };
  };

  release(): void {
    this.#hold(-this.#heldBytes);
  }

  #calculate(
    op: "+" | "-" | "*" | "/",
    record: HistogramRecord | undefined,
    other: HistogramRecord | number | undefined,
  ): HistogramRecord | undefined {
    const left = rowOfRecords([record]);
    if (left === undefined || other === undefined) return undefined;
    const second =
      typeof other === "number"
        ? { first: Float64Array.of(other) }
        : { right: rowOfRecords([other]) };
    const operands = { mask: Uint8Array.of(1), left, ...second };
    return recordAt(this.#context.kernel.histograms.calculate(op, operands).histograms, 0);
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.#context.budget.holdHistogramBytes(bytes);
  }

  #read(range: LoadRange, load: (range: LoadRange) => number): Point[] {
    const { kernel } = this.#context;
    // A mean over downsampled windows needs their counts beside their sums.
    const hasCounts =
      this.#reader.resolutionMs > 0 &&
      this.#load.shown === "sum" &&
      load({ ...range, shown: "count" }) > 0;
    const counts = hasCounts ? kernel.columns().values.slice() : undefined;
    const count = load(range);
    if (count === 0) return [];
    this.#hold(POINT_BYTES * count);
    const { times, values, markers } = splitMarkers(kernel.columns());
    const points = Array.from(times, (timeMs, i) => sampleAt(timeMs, values[i]!));
    if (counts?.length === points.length)
      for (const [i, samples] of counts.entries()) points[i] = { ...points[i]!, samples };
    const addMarker = (timeMs: number): number =>
      points.push({ ...sampleAt(timeMs, Number.NaN), isStale: true });
    markers.forEach(addMarker);
    if (kernel.histograms.sampleCount > 0) {
      const entries = kernel.histograms.entries();
      for (const [i, offset] of entries.offsets.entries()) {
        const record = offset === 0 ? undefined : kernel.histograms.record(offset);
        this.#hold(record?.length ?? 0);
        if (record === undefined) addMarker(entries.times[i]!);
        else points.push(sampleAt(entries.times[i]!, countAndSumOf(record)[0], record));
      }
    }
    return points.length === times.length ? points : points.sort((a, b) => a.endMs - b.endMs);
  }
}

/** Makes the points the kernel's loaded series, and returns their number. With `showsCounts`, each float is its number of samples. */
export function loadPoints(
  kernel: QueryKernel,
  points: readonly Point[],
  showsCounts = false,
): number {
  const floats = points.filter(({ histogram }) => histogram === undefined);
  const [times, values] = [new Float64Array(floats.length), new Float64Array(floats.length)];
  for (const [i, point] of floats.entries()) {
    times[i] = point.endMs;
    if (point.isStale) writeMarker(values, i);
    else values[i] = showsCounts ? point.samples : point.value;
  }
  kernel.loadColumns(times, values, floats.length);
  if (floats.length === points.length) return points.length;
  const others = points.filter(({ histogram }) => histogram !== undefined);
  const row = rowOfRecords(others.map(({ histogram }) => histogram))!;
  const entries = { times: Float64Array.from(others, ({ endMs }) => endMs), offsets: row.offsets };
  kernel.histograms.setEntries(entries, row);
  return points.length;
}
