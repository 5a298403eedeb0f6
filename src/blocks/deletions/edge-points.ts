/**
 * A deletion takes the OTLP points that end in its range, but a point is stored up to a second before its end. So near the edges of
 * the range, the start samples decide which timestamps go (docs/internals/formats/hidden-labels.md).
 */
import { overlaps, type TimeRange } from "../../base/time-range.ts";
import { finish } from "../../base/work.ts";
import { isStartsPart, OTLP_LABEL, OTLP_PART } from "../../model/hidden-labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import { SHIFT_MS_MAX, unpackTimes } from "../../model/point-times.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { partOf, withoutLabels } from "../../storage/hidden-parts.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { seriesIdOf } from "../../tsdb/block/block-digest.ts";
import { hasSamples } from "../../tsdb/block/majority.ts";
import { SampleCodec } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import { joinedRanges, remainingRanges, type SelectedRange } from "../../tsdb/block/tombstones.ts";

const PARTS: Matcher = { name: OTLP_LABEL, type: "!=", value: "" };

/** Each thread has one, from its first start sample at an edge on. */
let codec: SampleCodec | undefined;

export class EdgePoints {
  /** These are the ends of points, by series and timestamp. A timestamp has several if a replica holds a claim that has lost. */
  readonly #ends = new Map<string, Map<number, number[]>>();
  readonly #visible = new WeakMap<EncodedSeriesSet, EncodedSeriesSet>();

  /** If this is a series of starts, it notes its points at the edges of the spans. */
  note(set: EncodedSeriesSet, series: number, spans: readonly TimeRange[]): void {
    const { otlp } = partOf(set, series);
    if (!isStartsPart(otlp)) return;
    const chunks = edgesOf(spans).flatMap((edge) => chunksOf(set, series, edge));
    for (const chunk of chunks.filter(hasSamples)) {
      const ends = this.#ends.getOrInsert(this.#keyOf(set, series, otlp), new Map());
      const { times, values } = (codec ??= new SampleCodec()).decode([chunk]);
      for (const [i, timeMs] of times.entries()) {
        const { endMs } = unpackTimes(OTLP_PART.deltaStarts, timeMs, values[i] as number);
        ends.getOrInsert(timeMs, []).push(endMs);
      }
    }
  }

  /** Returns the timestamps that the spans take from the series. These are `spans` themselves unless a point lies across an edge. */
  stored(set: EncodedSeriesSet, series: number, spans: readonly TimeRange[]): readonly TimeRange[] {
    const otlp = this.#ends.size === 0 ? "" : partOf(set, series).otlp;
    const ends = otlp === "" ? undefined : this.#ends.get(this.#keyOf(set, series, otlp));
    if (ends === undefined) return spans;
    const isInside = (timeMs: number): boolean => spans.some((span) => overlaps(span, at(timeMs)));
    const [taken, spared]: [TimeRange[], TimeRange[]] = [[], []];
    for (const [timeMs, all] of ends) {
      const isTaken = all.every(isInside);
      if (isTaken !== isInside(timeMs)) (isTaken ? taken : spared).push(at(timeMs));
    }
    if (taken.length + spared.length === 0) return spans;
    const holes = joinedRanges(spared);
    return joinedRanges([...spans.flatMap((span) => remainingRanges(span, holes)), ...taken]);
  }

  /** Values and their starts have the same key. */
  #keyOf(set: EncodedSeriesSet, series: number, otlp: string): string {
    const visible = this.#visible.getOrInsertComputed(set, () => finish(withoutLabels(set)));
    const isDelta = otlp === OTLP_PART.deltas || otlp === OTLP_PART.deltaStarts;
    return `${isDelta} ${seriesIdOf(visible, series).join()}`;
  }
}

/** Visits the block's OTLP parts that match and have a chunk at an edge of the spans. It may visit one several times. */
export async function eachPartAtEdges(
  block: Block,
  matchers: readonly Matcher[],
  spans: readonly TimeRange[],
  visit: (set: EncodedSeriesSet, series: number, ref: number) => void,
): Promise<void> {
  const edges = edgesOf(spans).filter((edge) => overlaps(edge, block.meta));
  const parts = edges.length === 0 ? undefined : await block.refs([...matchers, PARTS]);
  if (parts === undefined || parts.length === 0) return;
  for (const range of edges) {
    for await (const { set, refs } of block.scan("per-batch", { refs: parts, range }))
      for (const [series, ref] of refs.entries()) visit(set, series, ref);
  }
}

/** Returns the tombstones that a deletion needs in the block. */
export async function deletedRanges(
  block: Block,
  matchers: readonly Matcher[],
  span: TimeRange,
): Promise<SelectedRange[]> {
  const [points, spans] = [new EdgePoints(), [span]];
  const exact = new Map<number, readonly TimeRange[]>();
  await eachPartAtEdges(block, matchers, spans, (set, series) => points.note(set, series, spans));
  await eachPartAtEdges(block, matchers, spans, (set, series, ref) => {
    const own = points.stored(set, series, spans);
    if (own !== spans) exact.set(ref, own);
  });
  const others = (await block.refs(matchers)).filter((ref) => !exact.has(ref));
  const own = [...exact].flatMap(([ref, ranges]) =>
    ranges.map((range) => ({ refs: Uint32Array.of(ref), range })),
  );
  return [{ refs: others, range: span }, ...own];
}

/** Only a point that is stored at these times can end on the other side of an edge. */
function edgesOf(spans: readonly TimeRange[]): TimeRange[] {
  const firstsMs = spans.flatMap(({ minTimeMs, maxTimeMs }) => [minTimeMs, maxTimeMs + 1]);
  return joinedRanges(firstsMs.map((ms) => ({ minTimeMs: ms - SHIFT_MS_MAX, maxTimeMs: ms - 1 })));
}

function at(timeMs: number): TimeRange {
  return { minTimeMs: timeMs, maxTimeMs: timeMs };
}
