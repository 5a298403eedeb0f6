/** Hands the series of a stored block to a day splitter, in chunks that Prometheus knows. */

import { OpError } from "../../../base/errors.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { IndexedBlock } from "../../../blocks/bucket-index.ts";
import type { ChosenBlock } from "../../../blocks/choose-blocks.ts";
import type { DeletedIntervals } from "../../../blocks/deletions/deleted-intervals.ts";
import { spansLeft, wholeWindows } from "../../../blocks/deletions/time-spans.ts";
import { ChunkKernel, type Columns } from "../../../kernel/host/chunk-kernel.ts";
import { HIDDEN_LABELS, OTLP_PART } from "../../../model/hidden-labels.ts";
import type { Matcher } from "../../../model/matchers.ts";
import { readAggregates } from "../../../storage/aggregate-parts.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { storedMatcherSets } from "../../../storage/external-matchers.ts";
import { partOf } from "../../../storage/hidden-parts.ts";
import { chunkBytes, describeOpaqueChunk, opaqueEncoding } from "../../../storage/opaque-chunks.ts";
import { chunkAt } from "../../../storage/reconcile.ts";
import type { Block } from "../../../tsdb/block/block.ts";
import { SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import type { OnProgress } from "../import/block-series.ts";
import type { DaySplitter } from "../import/day-splitter.ts";
import { LabelWriter } from "./label-writer.ts";
import type { PartsExport } from "./parts-export.ts";

const DAY_MS = 86_400_000;
const PARTS_AT_ONCE = 4096;
/** Only the newest releases of Prometheus read its other encodings. */
const PLAIN_ENCODINGS: ReadonlySet<number> = new Set([
  CHUNK_ENCODING.xor,
  CHUNK_ENCODING.histogram,
  CHUNK_ENCODING.floatHistogram,
]);

export interface Selection {
  readonly matchers: readonly Matcher[];
  /** Of the pending series deletions. */
  readonly cuts: DeletedIntervals;
}

interface Batch {
  readonly set: EncodedSeriesSet;
  readonly clipped: Uint8Array;
  readonly chosen: ChosenBlock<IndexedBlock>;
}

export class SeriesExport {
  /** By resolution, the time for which means stand in for samples. */
  readonly averaged = new Map<number, TimeRange>();
  /** Chunks that were left out, because only a part is wanted and they cannot be decoded. */
  opaqueChunks = 0;
  firstOpaque: string | undefined;
  readonly #selection: Selection;
  readonly #splitter: DaySplitter;
  readonly #parts: PartsExport;
  readonly #codec = new SampleCodec();
  readonly #kernel = new ChunkKernel();

  constructor(selection: Selection, splitter: DaySplitter, parts: PartsExport) {
    this.#selection = selection;
    this.#splitter = splitter;
    this.#parts = parts;
  }

  /** Call this for all blocks of a day before any of them is added. */
  async noteParts(block: Block, chosen: Batch["chosen"]): Promise<void> {
    const writer = new LabelWriter(chosen.block.labels);
    for (const name of HIDDEN_LABELS) {
      const all = await block.refs([{ name, type: "!=", value: "" }]);
      for (let from = 0; from < all.length; from += PARTS_AT_ONCE) {
        const some = all.subarray(from, from + PARTS_AT_ONCE);
        const { refs, labels } = await block.labelsOfRefs(some, chosen);
        for (const series of refs.keys()) this.#parts.notePart(writer.of(labels, series));
      }
    }
  }

  async add(block: Block, chosen: Batch["chosen"], onProgress: OnProgress): Promise<void> {
    const { labels: external } = chosen.block;
    for (const matchers of storedMatcherSets(this.#selection.matchers, external))
      await this.#addMatching(block, chosen, matchers, onProgress);
  }

  async #addMatching(
    block: Block,
    chosen: Batch["chosen"],
    matchers: readonly Matcher[],
    onProgress: OnProgress,
  ): Promise<void> {
    const { labels: external } = chosen.block;
    const cuts = await this.#selection.cuts.inBlockWith(external).byPointsOf([block]);
    const labels = new LabelWriter(external);
    const refs = await block.refs(matchers);
    let done = 0;
    for await (const { set, clipped } of block.scan("per-batch", { refs, range: chosen })) {
      for (let series = 0; series < set.seriesCount; series++) {
        const batch = { set, clipped, chosen };
        const splitter = this.#addSeries(
          batch,
          series,
          labels.of(set, series),
          cuts.of(set, series),
        );
        if (splitter.needsFlush) await splitter.flush();
      }
      done += set.seriesCount;
      onProgress(done / refs.length);
    }
  }

  /** Returns the splitter that has got the series. */
  #addSeries(
    batch: Batch,
    series: number,
    labels: Uint8Array,
    cuts: readonly TimeRange[],
  ): DaySplitter {
    const { set, clipped, chosen } = batch;
    const { revision, otlp } = partOf(set, series);
    const isPart = revision > 0 || otlp !== "" || this.#parts.hasParts(labels);
    const splitter = isPart ? this.#parts.splitter : this.#splitter;
    const copied = [];
    const end = set.chunkOffsets[series + 1] as number;
    for (let at = set.chunkOffsets[series] as number; at < end; at++) {
      const chunk = chunkAt(set, at);
      const minTimeMs = Math.max(chunk.minTimeMs, chosen.minTimeMs);
      const maxTimeMs = Math.min(chunk.maxTimeMs, chosen.maxTimeMs);
      const left = minTimeMs > maxTimeMs ? [] : spansLeft({ minTimeMs, maxTimeMs }, cuts);
      if (left.length === 0) continue;
      const isWhole =
        clipped[at] === 0 &&
        left[0]?.minTimeMs === chunk.minTimeMs &&
        left[0].maxTimeMs === chunk.maxTimeMs;
      const isOpaque = opaqueEncoding(set, at) !== undefined;
      const isAggregate = chunk.encoding === CHUNK_ENCODING.aggregates;
      const isCopied = PLAIN_ENCODINGS.has(chunk.encoding) || (isOpaque && !isAggregate);
      if (isCopied && isWhole && isWithinDay(chunk)) copied.push(chunk);
      else if (isOpaque) {
        this.opaqueChunks++;
        this.firstOpaque ??= describeOpaqueChunk(set, at);
      } else if (isAggregate) {
        const { resolutionMs } = chosen.block;
        // A window's mean would still show its deleted samples.
        const windows = cuts.map((cut) => wholeWindows(cut, resolutionMs));
        const means = this.#means(
          chunkBytes(set, at),
          spansLeft({ minTimeMs, maxTimeMs }, windows),
          otlp === OTLP_PART.deltas,
        );
        splitter.addSamples(labels, means);
        this.#noteAveraged(resolutionMs, { minTimeMs, maxTimeMs });
      } else {
        const parts = left.map((span) => ({ ...chunk, ...span }));
        splitter.addSamples(labels, this.#codec.decode(parts));
      }
    }
    splitter.addChunks(labels, copied);
    return splitter;
  }

  /** The deltas of a window count as one, so they give its sum. */
  #means(bytes: Uint8Array, spans: readonly TimeRange[], areDeltas: boolean): Columns {
    const { count, sum } = readAggregates(bytes);
    if (count === undefined || sum === undefined) {
      throw new OpError("corruption", "a downsampled chunk lacks its counts or sums");
    }
    const counts = this.#kernel.decodePoints(count).values.slice();
    const { times, values } = this.#kernel.decodePoints(sum);
    const isWanted = (_: number, at: number): boolean =>
      spans.some((span) => span.minTimeMs <= times[at]! && times[at]! <= span.maxTimeMs);
    return {
      times: times.filter(isWanted),
      values: values
        .map((total, at) => (areDeltas ? total : total / (counts[at] as number)))
        .filter(isWanted),
    };
  }

  #noteAveraged(resolutionMs: number, span: TimeRange): void {
    const known = this.averaged.get(resolutionMs) ?? span;
    this.averaged.set(resolutionMs, {
      minTimeMs: Math.min(known.minTimeMs, span.minTimeMs),
      maxTimeMs: Math.max(known.maxTimeMs, span.maxTimeMs),
    });
  }
}

function isWithinDay({ minTimeMs, maxTimeMs }: TimeRange): boolean {
  return minTimeMs >= 0 && Math.floor(minTimeMs / DAY_MS) === Math.floor(maxTimeMs / DAY_MS);
}
