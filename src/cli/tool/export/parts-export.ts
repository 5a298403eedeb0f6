/**
 * Joins the parts of series for an export (docs/internals/formats/hidden-labels.md). They may lie in different blocks, so they wait in a
 * temporary file, and come back a day and a share of the series at a time.
 */
import { maxOf, minOf } from "../../../base/arrays.ts";
import { finish } from "../../../base/work.ts";
import { isHiddenLabel, OTLP_PART } from "../../../model/hidden-labels.ts";
import { SHIFT_MS_MAX } from "../../../model/point-times.ts";
import { withDistinctEnds } from "../../../promql/points/point.ts";
import { START_LABEL } from "../../../promql/points/point-groups.ts";
import { readStored } from "../../../promql/points/read-points.ts";
import { withStartZeros } from "../../../promql/points/writers.ts";
import {
  sampleSource,
  samplesOf,
  visibleSeries,
} from "../../../querier/remote-read/visible-points.ts";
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
import { RunningTotal, zeroLike } from "./running-totals.ts";

const DAY_MS = 86_400_000;
const SHARES = 64;
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

export class PartsExport {
  /** It takes the series with a hidden label, and the other parts of such series. */
  readonly splitter: DaySplitter;
  readonly #output: DaySplitter;
  readonly #minTimeMs: number;
  readonly #codec = new SampleCodec();
  readonly #labels = new LabelWriter({});
  /** A series that only shares its hash with one that has parts takes the longer way, unchanged. */
  readonly #withParts = new Set<number>();
  /** Each series of deltas has one, by its labels. */
  readonly #totals = new Map<string, RunningTotal>();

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

  notePart(labels: Uint8Array): void {
    this.#withParts.add(visibleHash(labels));
  }

  hasParts(labels: Uint8Array): boolean {
    return this.#withParts.size > 0 && this.#withParts.has(visibleHash(labels));
  }

  /** Call this once no later block has the days so far. */
  async finish(): Promise<void> {
    await this.splitter.finish();
    this.#withParts.clear();
    // Stored totals may follow deltas on a later day, and have to go on from them.
    for (const key of this.#totals.keys()) this.notePart(Uint8Array.fromBase64(key));
  }

  async #join(part: Uint8Array): Promise<void> {
    for (const stored of new PartSeries(part, new Map()).batches(Infinity)) {
      const set = finish(joinParts(stored));
      const visible = finish(withoutLabels(set));
      const firstMs = minOf(set.chunkMinTimesMs);
      const dayMs = firstMs - (firstMs % DAY_MS);
      const others: number[] = [];
      for (const parts of finish(partsOfSeries(set))) {
        const labels = this.#labels.of(visible, (parts[0] as Part).series);
        const has = (kind: string): boolean => parts.some(({ otlp }) => otlp === kind);
        const isShared = has(OTLP_PART.shared);
        const isSummed =
          has(OTLP_PART.deltas) || (!isShared && this.#totals.has(labels.toBase64()));
        if (isSummed) this.#addTotals(set, parts, labels, dayMs);
        if (isShared || !isSummed) for (const { series } of parts) others.push(series);
        if (this.#output.needsFlush) await this.#output.flush();
      }
      await this.#addWriters(finish(withSeries(set, Uint32Array.from(others))), dayMs);
    }
  }

  /** Processes that wrote one series at the same time become series of their own, and totals begin at zero, as in a query. */
  async #addWriters(stored: EncodedSeriesSet, dayMs: number): Promise<void> {
    const minTimeMs = Math.max(dayMs, this.#minTimeMs);
    const maxTimeMs = maxOf(stored.chunkMaxTimesMs) + SHIFT_MS_MAX;
    const part = { set: stored, minTimeMs, maxTimeMs };
    const set = visibleSeries(
      part,
      false,
      () => {},
      ([name, lane], { deltas }) => {
        if (name === "" && deltas.length > 0) return [];
        // A writer that began earlier may have points on the previous day.
        const points = lane.map((one) =>
          one.isFromZero && (one.startMs ?? 0) < minTimeMs ? { ...one, isFromZero: false } : one,
        );
        return withStartZeros(points, zeroLike);
      },
    );
    for (let series = 0; series < set.seriesCount; series++) {
      this.#output.addChunks(this.#labels.of(set, series), chunksOf(set, series, ALL_TIME));
      if (this.#output.needsFlush) await this.#output.flush();
    }
  }

  #addTotals(set: EncodedSeriesSet, parts: Part[], labels: Uint8Array, dayMs: number): void {
    const source = sampleSource(this.#codec, set);
    const part = OTLP_PART.deltaStarts;
    const [plain, values, starts] = ["", OTLP_PART.deltas, part].map(
      (kind) => parts.find(({ otlp }) => otlp === kind)?.series,
    );
    const deltas =
      values === undefined ? [] : readStored({ values, starts, part }, source, ALL_TIME);
    const stored = plain === undefined ? [] : source.ordinary(plain, ALL_TIME);
    const fromMs = Math.max(dayMs, this.#minTimeMs);
    const total = this.#totals.getOrInsertComputed(labels.toBase64(), () => new RunningTotal());
    // A point may end just after its day, where it could follow a higher total of the next.
    const totals = total
      .add(deltas, stored, fromMs)
      .map((one) => ({ ...one, endMs: Math.min(one.endMs, dayMs + DAY_MS - 1) }));
    this.#output.addSamples(labels, samplesOf(withDistinctEnds(totals, fromMs)));
  }
}

/** The hash does not depend on the order of the labels, because external ones come last. It also leaves out the start that release 0.5.0 stored. */
function visibleHash(labels: Uint8Array): number {
  const reader = new SectionReader(labels, "the labels of a series", 0);
  const text = Buffer.from(labels.buffer, labels.byteOffset, labels.length);
  let sum = 0;
  for (let left = reader.uvarint(); left > 0; left--) {
    const nameBytes = reader.uvarint();
    const from = reader.at;
    reader.skip(nameBytes);
    reader.skip(reader.uvarint());
    const name = text.toString("latin1", from, from + nameBytes);
    if (!isHiddenLabel(name) && name !== START_LABEL)
      sum = (sum + hashBytes(labels, from, reader.at)) >>> 0;
  }
  return sum;
}
