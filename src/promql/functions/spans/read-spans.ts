/** Reads one series of a set as spans, whether its chunks are downsampled or raw. */
import { pushAll } from "../../../base/arrays.ts";
import type { Columns } from "../../../kernel/host/chunk-kernel.ts";
import type { QueryKernel, Windows } from "../../../kernel/host/query-kernel.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isHistogramEncoding,
} from "../../../storage/encoded-series.ts";
import { decodeSpans } from "../../../storage/span-codec.ts";
import { type Span, spansOfSamples } from "../../../storage/spans.ts";
import { readWindowChunk, windowStart } from "../../../storage/window-chunk.ts";
import { estimateSpans } from "./estimate-spans.ts";

export interface SpanRequest {
  /** Inclusive. Spans outside may be returned too. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** The values are needed, not only the times. */
  readonly needsGrowth: boolean;
  /** Where to split raw samples; see `spansOfSamples`. */
  readonly endOf: (timeMs: number) => number;
  /** Leave out NaN samples, which only raw chunks have. */
  readonly skipsNaN?: boolean;
}

export interface SeriesSpans {
  /** In order of time. */
  readonly spans: Span[];
  /** Those made of raw samples. */
  readonly raw: Set<Span>;
  /** Some chunk's time range leaves out windows that it has, as after a deletion. */
  isCut: boolean;
  /** For each guessed span, the times between which its last sample was taken. */
  readonly guessed: Map<Span, readonly [fromMs: number, toMs: number]>;
  /** The downsampled chunks: their times, and their spans as indexes [from, to). */
  readonly chunks: { fromMs: number; toMs: number; from: number; to: number }[];
}

export function newLayer(): SeriesSpans {
  return {
    spans: [],
    raw: new Set(),
    isCut: false,
    guessed: new Map(),
    chunks: [],
  };
}

export function hasWindows(
  { chunkEncodings, chunkOffsets }: EncodedSeriesSet,
  series: number,
): boolean {
  return chunkEncodings
    .subarray(chunkOffsets[series], chunkOffsets[series + 1])
    .includes(CHUNK_ENCODING.windows);
}

export function hasHistograms(
  { chunkEncodings, chunkOffsets, chunkMinTimesMs, chunkMaxTimesMs }: EncodedSeriesSet,
  series: number,
  { minTimeMs, maxTimeMs }: Pick<SpanRequest, "minTimeMs" | "maxTimeMs">,
): boolean {
  for (let chunk = chunkOffsets[series]!; chunk < chunkOffsets[series + 1]!; chunk++) {
    const isInside = chunkMinTimesMs[chunk]! <= maxTimeMs && chunkMaxTimesMs[chunk]! >= minTimeMs;
    if (isInside && isHistogramEncoding(chunkEncodings[chunk])) return true;
  }
  return false;
}

/** Whether a downsampled chunk overlaps another chunk. */
export function hasOverlaps(set: EncodedSeriesSet, series: number): boolean {
  let [anyUntilMs, windowsUntilMs] = [-Infinity, -Infinity];
  for (let chunk = set.chunkOffsets[series]!; chunk < set.chunkOffsets[series + 1]!; chunk++) {
    const isWindows = set.chunkEncodings[chunk] === CHUNK_ENCODING.windows;
    if (set.chunkMinTimesMs[chunk]! <= (isWindows ? anyUntilMs : windowsUntilMs)) return true;
    anyUntilMs = Math.max(anyUntilMs, set.chunkMaxTimesMs[chunk]!);
    if (isWindows) windowsUntilMs = set.chunkMaxTimesMs[chunk]!;
  }
  return false;
}

/** The first and last times of each downsampled chunk. */
export function windowTimes(set: EncodedSeriesSet, series: number): [number, number][] {
  const times: [number, number][] = [];
  for (let chunk = set.chunkOffsets[series]!; chunk < set.chunkOffsets[series + 1]!; chunk++) {
    if (set.chunkEncodings[chunk] !== CHUNK_ENCODING.windows) continue;
    times.push([set.chunkMinTimesMs[chunk]!, set.chunkMaxTimesMs[chunk]!]);
  }
  return times;
}

/** As `readLayers`, but also undefined if the series has histograms, or a downsampled chunk is cut or overlaps other data. */
export function readSpans(
  kernel: QueryKernel,
  set: EncodedSeriesSet,
  series: number,
  request: SpanRequest,
): SeriesSpans | undefined {
  if (hasHistograms(set, series, request)) return undefined;
  const layers = readLayers(kernel, set, series, request);
  return layers?.length === 1 && !layers[0]!.isCut ? layers[0] : undefined;
}

/**
 * The float samples in one layer, and more where chunks overlap. Undefined if spans cannot describe a downsampled chunk. Overwrites the
 * kernel's columns.
 */
export function readLayers(
  kernel: QueryKernel,
  set: EncodedSeriesSet,
  series: number,
  request: SpanRequest,
): SeriesSpans[] | undefined {
  const { chunkEncodings, chunkMinTimesMs, chunkMaxTimesMs } = set;
  const { minTimeMs, maxTimeMs } = request;
  const layers = [newLayer()];
  const end = set.chunkOffsets[series + 1]!;
  for (let chunk = set.chunkOffsets[series]!, next = chunk + 1; chunk < end; chunk = next++) {
    const fromMs = chunkMinTimesMs[chunk]!;
    if (fromMs > maxTimeMs || chunkMaxTimesMs[chunk]! < minTimeMs) continue;
    if (isHistogramEncoding(chunkEncodings[chunk])) continue;
    // A chunk continues the layer that ends closest before it.
    layers.sort((left, right) => endOfLayer(right) - endOfLayer(left));
    let found = layers.find((layer) => fromMs > endOfLayer(layer));
    if (found === undefined) layers.push((found = newLayer()));
    if (chunkEncodings[chunk] === CHUNK_ENCODING.windows) {
      if (!addWindows(found, set, chunk, request)) return undefined;
      continue;
    }
    while (next < end && chunkEncodings[next] !== CHUNK_ENCODING.windows) next++;
    kernel.load(set, { minTimeMs, maxTimeMs, fromChunk: chunk, toChunk: next, keepStale: false });
    const samples = request.skipsNaN === true ? withoutNaN(kernel.columns()) : kernel.columns();
    for (const span of spansOfSamples(samples, request.endOf)) {
      found.spans.push(span);
      found.raw.add(span);
    }
  }
  return layers;
}

function withoutNaN({ times, values }: Columns): Columns {
  const isNumber = (_: number, i: number): boolean => !Number.isNaN(values[i]);
  return { times: times.filter(isNumber), values: values.filter(isNumber) };
}

function endOfLayer({ spans }: SeriesSpans): number {
  return spans.at(-1)?.lastMs ?? -Infinity;
}

function addWindows(
  found: SeriesSpans,
  set: EncodedSeriesSet,
  chunk: number,
  { minTimeMs, maxTimeMs, needsGrowth }: SpanRequest,
): boolean {
  const { parts, resolutionMs, leadMs } = readWindowChunk(set, chunk);
  const { timing, growth, counter } = parts;
  if (needsGrowth && (timing === undefined ? counter : growth) === undefined) return false;
  const spans =
    timing === undefined ? estimateSpans(parts, resolutionMs, leadMs) : decodeSpans(timing, growth);
  const [first, last] = [spans[0], spans.at(-1)];
  if (first === undefined || last === undefined) return false;
  const startOf = ({ firstMs }: Span): number => windowStart(firstMs, resolutionMs);
  const endOf = (span: Span): number => Math.min(startOf(span) + resolutionMs - 1, last.lastMs);
  const beginMs = endOf(first) - leadMs;
  // Deletions narrow a chunk's time range. That is harmless only outside the query's.
  const [fromMs, toMs] = [set.chunkMinTimesMs[chunk]!, set.chunkMaxTimesMs[chunk]!];
  const lostHead = fromMs > Math.max(beginMs, minTimeMs);
  const lostTail = toMs < Math.min(last.lastMs, maxTimeMs);
  if (lostHead || lostTail) {
    // Estimated values include the chunk's earlier resets, so the real value at the cut is unknown.
    if (timing === undefined && last.resets !== 0) return false;
    found.isCut = true;
  }
  const kept = spans.filter((span) => {
    const [firstMs, lastMs] =
      timing === undefined ? [endOf(span), endOf(span)] : [span.firstMs, span.lastMs];
    return !(lostHead && firstMs < fromMs) && !(lostTail && lastMs > toMs);
  });
  if ((kept[0]?.firstMs ?? Infinity) <= endOfLayer(found)) return false;
  const from = found.spans.length;
  found.chunks.push({ fromMs, toMs, from, to: from + kept.length });
  pushAll(found.spans, kept);
  if (timing === undefined) {
    for (const span of kept) found.guessed.set(span, [startOf(span), endOf(span)]);
  }
  return true;
}

/** The spans that some ranges need. Raw samples are split wherever a range begins or ends, so they add no uncertainty. */
export function rangeSpans(
  { firstEndMs, endStepMs, rangeMs }: Windows,
  steps: number,
): SpanRequest {
  const nextOf = (firstMs: number, timeMs: number): number => {
    const step = timeMs <= firstMs ? 0 : Math.ceil((timeMs - firstMs) / endStepMs);
    return step < steps ? firstMs + step * endStepMs : Infinity;
  };
  return {
    minTimeMs: firstEndMs - rangeMs + 1,
    maxTimeMs: firstEndMs + (steps - 1) * endStepMs,
    needsGrowth: true,
    endOf: (timeMs) => Math.min(nextOf(firstEndMs, timeMs), nextOf(firstEndMs - rangeMs, timeMs)),
  };
}

/** Like the `endOf` of `rangeSpans`, but as if the steps went on in both directions, so that a piece of a query splits alike. */
export function endOnEndlessGrid({
  firstEndMs,
  endStepMs,
  rangeMs,
}: Windows): SpanRequest["endOf"] {
  const nextOf = (firstMs: number, timeMs: number): number => {
    if (endStepMs === 0) return timeMs <= firstMs ? firstMs : Infinity;
    return firstMs + Math.ceil((timeMs - firstMs) / endStepMs) * endStepMs;
  };
  return (timeMs) => Math.min(nextOf(firstEndMs, timeMs), nextOf(firstEndMs - rangeMs, timeMs));
}
