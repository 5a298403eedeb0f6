/** Narrows the layers of a series to one range, so that an estimate for it is the same in every query that has this step. */
import { lowerBound, maxOf, minOf, pushAll } from "../../../base/arrays.ts";
import type { Span } from "../../../storage/spans.ts";
import { HOLE_INTERVALS } from "../../dedup/scrape-interval.ts";
import { newLayer, type SeriesSpans } from "./read-spans.ts";

const GUESSED_LEAD = 2;

/** The layers of each replica, in the order of preference. */
export type Replicas = readonly (readonly SeriesSpans[])[];

/** The `layersIn` of all replicas. */
export function sourcesIn(
  replicas: Replicas,
  beginMs: number,
  endMs: number,
  neighbours = 0,
): SeriesSpans[] {
  return replicas.flatMap((layers) => layersIn(layers, beginMs, endMs, neighbours));
}

/**
 * The part of a replica's layers that reaches into (beginMs, endMs], in an order and grouping that the rest does not affect.
 * `neighbours`: so many more spans on each side, but only of chunks that reach into the range, since a query need not read others.
 */
function layersIn(
  layers: readonly SeriesSpans[],
  beginMs: number,
  endMs: number,
  neighbours: number,
): SeriesSpans[] {
  const parts = layers.flatMap((layer) => {
    const head = lowerBound(layer.spans, ({ lastMs }) => lastMs <= beginMs);
    const tail = lowerBound(layer.spans, ({ firstMs }) => firstMs <= endMs);
    let [from, to] = [head, tail];
    for (const chunk of layer.chunks) {
      if (chunk.fromMs > endMs || chunk.toMs <= beginMs) continue;
      const lead = head < tail ? guessedBefore(layer, head) : 0;
      from = Math.min(from, Math.max(chunk.from, head - Math.max(lead, neighbours)));
      to = Math.max(to, Math.min(chunk.to, tail + neighbours));
    }
    return from < to ? [{ layer, spans: layer.spans.slice(from, to) }] : [];
  });
  parts.sort(
    ({ spans: left }, { spans: right }) =>
      left[0]!.firstMs - right[0]!.firstMs ||
      right.at(-1)!.lastMs - left.at(-1)!.lastMs ||
      right.length - left.length ||
      right[0]!.count - left[0]!.count,
  );
  const found: SeriesSpans[] = [];
  for (const { layer, spans } of parts) {
    let into = found.find((one) => one.spans.at(-1)!.lastMs < spans[0]!.firstMs);
    if (into === undefined) found.push((into = newLayer()));
    pushAll(into.spans, spans);
    if (layer.raw.size === 0 && layer.guessed.size === 0) continue;
    for (const span of spans) {
      if (layer.raw.has(span)) into.raw.add(span);
      const window = layer.guessed.get(span);
      if (window !== undefined) into.guessed.set(span, window);
    }
  }
  return found;
}

/** The start of a guessed span is uncertain, so the windows that adjoin it before stay with it. */
function guessedBefore({ spans, guessed }: SeriesSpans, head: number): number {
  for (let count = 0; count < GUESSED_LEAD; count++) {
    const [before, after] = [
      guessed.get(spans[head - count - 1]!),
      guessed.get(spans[head - count]!),
    ];
    if (before === undefined || after === undefined || before[1] + 1 < after[0]) return count;
  }
  return GUESSED_LEAD;
}

/** The first source that has no hole in (beginMs, endMs] where another may have a sample. All are narrowed to that range. */
export function firstWithoutHole(
  sources: readonly SeriesSpans[],
  beginMs: number,
  endMs: number,
): SeriesSpans | undefined {
  const intervalsMs = sources.map(scrapeIntervalOf);
  const shortestMs = minOf(intervalsMs);
  const earliestMs = minOf(sources.map(({ spans }) => spans[0]!.firstMs));
  const latestMs = maxOf(sources.map(({ spans }) => spans.at(-1)!.lastMs));
  return sources.find(({ spans, guessed }, source) => {
    // Joining guessed spans errs by more than a slower scrape does.
    const intervalMs = guessed.size > 0 ? intervalsMs[source]! : shortestMs;
    const holeMs = HOLE_INTERVALS * intervalMs;
    // A slower source may cover an end of the range although its outermost sample is further in.
    const isSlowest = maxOf(intervalsMs) <= holeMs;
    return (
      intervalMs < Infinity &&
      spans[0]!.firstMs <= Math.max(isSlowest ? earliestMs : -Infinity, beginMs + intervalMs) &&
      spans.at(-1)!.lastMs >= Math.min(isSlowest ? latestMs : Infinity, endMs - intervalMs) &&
      spans.every(
        (span, i) =>
          gapIn(span, guessed) <= holeMs &&
          (i === 0 || span.firstMs - spans[i - 1]!.lastMs <= holeMs),
      )
    );
  });
}

/** The shortest time between two samples. */
function scrapeIntervalOf({ spans }: SeriesSpans): number {
  let shortestMs = Infinity;
  for (const [i, span] of spans.entries()) {
    if (i > 0) shortestMs = Math.min(shortestMs, span.firstMs - spans[i - 1]!.lastMs);
    if (span.count > 1) shortestMs = Math.min(shortestMs, span.intervalMinMs);
  }
  return shortestMs;
}

/** The longest time without a sample inside a span. */
export function gapIn(span: Span, guessed: SeriesSpans["guessed"]): number {
  const window = guessed.get(span);
  if (window === undefined) return span.intervalMaxMs;
  return window[1] - window[0] - (span.count - 1) * span.intervalMinMs;
}
