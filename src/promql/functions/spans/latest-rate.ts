/**
 * `irate` of a counter that several sources have seen. Each step takes the last window of one source, so values of different
 * sources, which may have levelled out other resets, are never compared.
 */
import { maxOf, minOf } from "../../../base/arrays.ts";
import { growthOf } from "../../../storage/spans.ts";
import { HOLE_INTERVALS } from "../../dedup/scrape-interval.ts";
import { gapIn } from "./range-layers.ts";
import type { SeriesSpans } from "./read-spans.ts";
import { SpanIncrease } from "./span-increase.ts";

interface Stretch {
  readonly perSecond: number;
  /** The longest time without a sample. */
  readonly gapMs: number;
}

/** For ranges that move forward in time. Each raw sample must be a span of its own. */
export class LatestRate {
  readonly #sources: readonly (SeriesSpans & { readonly ranges: SpanIncrease })[];

  /** In the order of preference. */
  constructor(sources: readonly SeriesSpans[]) {
    this.#sources = sources.map((source) => ({
      ...source,
      ranges: new SpanIncrease(source.spans),
    }));
  }

  /** Over (beginMs, endMs]. Undefined unless some source has two samples there. */
  over(beginMs: number, endMs: number): number | undefined {
    const seen = this.#sources.flatMap((source) => {
      const extent = source.ranges.extent(beginMs, endMs);
      if (extent?.intervalMs === undefined) return [];
      const stretch = stretchTo(source, extent.lastSpan, beginMs);
      return stretch === undefined ? [] : [{ ...stretch, lastMs: extent.lastMs }];
    });
    const latestMs = maxOf(seen.map(({ lastMs }) => lastMs));
    const gapsMs = seen.map(({ gapMs, lastMs }) => Math.max(gapMs, latestMs - lastMs));
    const holeMs = HOLE_INTERVALS * minOf(gapsMs);
    return seen.find((_, i) => gapsMs[i]! <= holeMs)?.perSecond;
  }
}

/** From the last sample of the span before, unless that lies outside the range, or beyond a hole and the span has a rate of its own. */
function stretchTo(
  { spans, guessed }: SeriesSpans,
  index: number,
  beginMs: number,
): Stretch | undefined {
  const [before, span] = [spans[index - 1], spans[index]!];
  const lengthMs = span.lastMs - span.firstMs;
  // Rounding can make it negative.
  const inside = span.first < 0 || span.last < 0 ? growthOf(span) : Math.max(0, growthOf(span));
  const own =
    lengthMs > 0
      ? { perSecond: inside / (lengthMs / 1000), gapMs: gapIn(span, guessed) }
      : undefined;
  if (before === undefined || before.lastMs <= beginMs) return own;
  const linkMs = span.firstMs - before.lastMs;
  if (own !== undefined && linkMs > HOLE_INTERVALS * span.intervalMaxMs) return own;
  const gained = span.first < before.last ? span.first : span.first - before.last;
  return {
    perSecond: (gained + inside) / ((linkMs + lengthMs) / 1000),
    // A guessed time is only as good as its window is full.
    gapMs: Math.max(linkMs, gapIn(span, guessed), guessed.has(before) ? gapIn(before, guessed) : 0),
  };
}
