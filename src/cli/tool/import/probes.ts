/** The samples of an uploaded block that the import reads back at its end. */
import { isUtf8 } from "node:buffer";
import { type Label, type Labels, labelValue, METRIC_NAME } from "../../../model/labels.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { partOf } from "../../../storage/hidden-parts.ts";
import { rankAt, SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };
const PROBES_IN_FIRST_BATCH = 8;
const SAMPLES_PER_PROBE_MAX = 120;

/**
 * One chunk of one series, without stale markers, which queries do not return. A probe without times says that its metric has series with
 * hidden labels: queries join those, so they do not return that metric as it is stored.
 */
export interface Probe {
  readonly labels: Labels;
  readonly times: readonly number[];
  /** As text, because JSON has no NaN. A histogram stands as its sum. */
  readonly values: readonly string[];
}

/** A resumed import reads one chunk back, and must still know the metrics with hidden labels. */
export function probesToResume(probes: readonly Probe[]): Probe[] {
  return probes.filter(({ times }, at) => times.length === 0 || at === probes.length - 1);
}

/** Takes a few series of each batch, and one for each chunk encoding. */
export class ProbePicker {
  readonly #codec = new SampleCodec();
  readonly #encodings = new Set<number>();
  readonly #joined = new Map<string, Probe>();
  #probes: Probe[] = [];

  add(set: EncodedSeriesSet): void {
    const wanted = this.#probes.length === 0 ? PROBES_IN_FIRST_BATCH : 1;
    const stride = Math.ceil(set.seriesCount / wanted);
    for (let series = 0; series < set.seriesCount; series++) {
      const { revision, otlp } = partOf(set, series);
      if (revision > 0 || otlp !== "") {
        const labels = queryableLabels(set, series) ?? [];
        this.#joined.set(labelValue(labels, METRIC_NAME), { labels, times: [], values: [] });
        continue;
      }
      const first = set.chunkOffsets[series] as number;
      const count = (set.chunkOffsets[series + 1] as number) - first;
      const isDue = (set.seriesCount - 1 - series) % stride === 0;
      for (let chunk = 0; chunk < count; chunk++) {
        const isNew = !this.#encodings.has(set.chunkEncodings[first + chunk] as number);
        if (isNew || (isDue && chunk === count - 1 - (series % count))) {
          this.#pick(set, series, chunk);
        }
      }
    }
  }

  /** Ends a block. */
  take(): Probe[] {
    const probes = [...this.#joined.values(), ...this.#probes];
    this.#probes = [];
    this.#joined.clear();
    this.#encodings.clear();
    return probes;
  }

  #pick(set: EncodedSeriesSet, series: number, index: number): void {
    const labels = queryableLabels(set, series);
    const chunk = chunksOf(set, series, ALL_TIME)[index];
    if (labels === undefined || chunk === undefined) return;
    const samples = this.#codec.decode([chunk]);
    const kept = [...samples.times.keys()]
      .filter((i) => rankAt(samples, i) > 0)
      .slice(-SAMPLES_PER_PROBE_MAX);
    if (kept.length === 0) return;
    this.#encodings.add(chunk.encoding);
    this.#probes.push({
      labels,
      times: kept.map((i) => samples.times[i] as number),
      values: kept.map((i) => String(samples.values[i])),
    });
  }
}

/** Undefined if no selector can name the series. */
export function queryableLabels(set: EncodedSeriesSet, series: number): Labels | undefined {
  const labels: Label[] = [];
  const symbol = (at: number): Buffer => {
    const number = set.labels[at] as number;
    return Buffer.from(
      set.symbolBytes.subarray(set.symbolOffsets[number], set.symbolOffsets[number + 1]),
    );
  };
  for (
    let i = set.labelOffsets[series] as number;
    i < (set.labelOffsets[series + 1] as number);
    i++
  ) {
    const [name, value] = [symbol(2 * i), symbol(2 * i + 1)];
    if (value.length === 0 || !isUtf8(name) || !isUtf8(value)) return undefined;
    labels.push({ name: name.toString(), value: value.toString() });
  }
  return labels.length > 0 ? labels : undefined;
}
