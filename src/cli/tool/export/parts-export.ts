/**
 * Joins the parts of series for an export (docs/internals/formats/hidden-labels.md). They may lie in different blocks, so they wait in a
 * temporary file, and come back a day and a share of the series at a time.
 */
import { maxOf, minOf } from "../../../base/arrays.ts";
import { finish } from "../../../base/work.ts";
import { isHiddenLabel, OTLP_PART } from "../../../model/hidden-labels.ts";
import { SHIFT_MS_MAX, unpackTimes } from "../../../model/point-times.ts";
import { visibleSeries } from "../../../querier/remote-read/visible-points.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { type Part, partsOfSeries, withoutLabels } from "../../../storage/hidden-parts.ts";
import { withSeries } from "../../../storage/series-shard.ts";
import { hashBytes } from "../../../tsdb/block/hash.ts";
import { joinParts } from "../../../tsdb/block/join-parts.ts";
import { SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import { DaySplitter } from "../import/day-splitter.ts";
import { PartSeries } from "../import/part-series.ts";
import type { Scratch } from "../import/spill.ts";
import { LabelWriter } from "./label-writer.ts";
import { runningTotals, type Total } from "./running-totals.ts";

const DAY_MS = 86_400_000;
const SHARES = 64;
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

export class PartsExport {
  /** It takes the series with a hidden label, and those that are revised. */
  readonly splitter: DaySplitter;
  readonly #output: DaySplitter;
  readonly #minTimeMs: number;
  readonly #codec = new SampleCodec();
  readonly #labels = new LabelWriter({});
  /** A series that only shares its hash with a revised one takes the longer way, unchanged. */
  readonly #revised = new Set<number>();
  /** Each series of deltas has one, by its labels. */
  readonly #totals = new Map<string, Total | undefined>();

  /** `minTimeMs` is where the export begins. */
  constructor(output: DaySplitter, scratch: Scratch, minTimeMs: number) {
    this.#output = output;
    this.#minTimeMs = minTimeMs;
    // Totals need the earlier day first.
    const keyOf = (day: number, labels: Uint8Array): number =>
      -(SHARES * day + (visibleHash(labels) % SHARES));
    const options = { nowMs: Infinity, partBytesMax: Infinity, keyOf };
    this.splitter = new DaySplitter(options, scratch, (part) => this.#join(part));
  }

  noteRevision(labels: Uint8Array): void {
    this.#revised.add(visibleHash(labels));
  }

  isRevised(labels: Uint8Array): boolean {
    return this.#revised.size > 0 && this.#revised.has(visibleHash(labels));
  }

  /** Call this once no later block has the days so far. */
  async finish(): Promise<void> {
    await this.splitter.finish();
    this.#revised.clear();
  }

  async #join(part: Uint8Array): Promise<void> {
    for (const stored of new PartSeries(part, new Map()).batches(Infinity)) {
      const set = finish(joinParts(stored));
      const visible = finish(withoutLabels(set));
      const others: number[] = [];
      for (const parts of finish(partsOfSeries(set))) {
        for (const { series, otlp } of parts) {
          if (otlp === OTLP_PART.deltas)
            this.#addTotals(set, series, parts, this.#labels.of(visible, series));
          else if (otlp !== OTLP_PART.deltaStarts) others.push(series);
        }
        if (this.#output.needsFlush) await this.#output.flush();
      }
      await this.#addWriters(finish(withSeries(set, Uint32Array.from(others))));
    }
  }

  /** Processes that wrote one series at the same time become series of their own, as in a query. */
  async #addWriters(stored: EncodedSeriesSet): Promise<void> {
    const minTimeMs = minOf(stored.chunkMinTimesMs);
    const maxTimeMs = maxOf(stored.chunkMaxTimesMs) + SHIFT_MS_MAX;
    const set = visibleSeries({ set: stored, minTimeMs, maxTimeMs }, false, () => {});
    for (let series = 0; series < set.seriesCount; series++) {
      this.#output.addChunks(this.#labels.of(set, series), chunksOf(set, series, ALL_TIME));
      if (this.#output.needsFlush) await this.#output.flush();
    }
  }

  #addTotals(set: EncodedSeriesSet, series: number, parts: Part[], labels: Uint8Array): void {
    const key = labels.toBase64();
    const before = this.#totals.get(key);
    const firstMs = set.chunkMinTimesMs[set.chunkOffsets[series] as number] as number;
    const zeroMs = before === undefined ? this.#zeroBefore(set, parts, firstMs) : undefined;
    const deltas = this.#codec.decode(chunksOf(set, series, ALL_TIME));
    const { samples, last } = runningTotals(deltas, before, zeroMs);
    this.#totals.set(key, last);
    this.#output.addSamples(labels, samples);
  }

  /** Returns the start of the first delta, within its day and the export. */
  #zeroBefore(set: EncodedSeriesSet, parts: Part[], firstMs: number): number | undefined {
    const starts = parts.find(({ otlp }) => otlp === OTLP_PART.deltaStarts);
    const chunks =
      starts && chunksOf(set, starts.series, { minTimeMs: firstMs, maxTimeMs: firstMs });
    const [value] = this.#codec.decode(chunks ?? []).values;
    const times =
      value === undefined ? undefined : unpackTimes(OTLP_PART.deltaStarts, firstMs, value);
    const startMs = Math.min(times?.startMs ?? Infinity, firstMs - 1);
    const zeroMs = Math.max(startMs, firstMs - (firstMs % DAY_MS), this.#minTimeMs);
    return zeroMs < firstMs ? zeroMs : undefined;
  }
}

/** The hash does not depend on the order of the labels, because external ones come last. */
function visibleHash(labels: Uint8Array): number {
  const reader = new SectionReader(labels, "the labels of a series", 0);
  const text = Buffer.from(labels.buffer, labels.byteOffset, labels.length);
  let sum = 0;
  for (let left = reader.uvarint(); left > 0; left--) {
    const nameBytes = reader.uvarint();
    const from = reader.at;
    reader.skip(nameBytes);
    reader.skip(reader.uvarint());
    if (!isHiddenLabel(text.toString("latin1", from, from + nameBytes)))
      sum = (sum + hashBytes(labels, from, reader.at)) >>> 0;
  }
  return sum;
}
