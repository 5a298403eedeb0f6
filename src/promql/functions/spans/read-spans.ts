/** Reads one series of a set as spans, whether its chunks are downsampled or raw. */
import { pushAll } from "../../../base/arrays.ts";
import type { QueryKernel, Windows } from "../../../kernel/host/query-kernel.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isHistogramEncoding,
} from "../../../storage/encoded-series.ts";
import { decodeSpans } from "../../../storage/span-codec.ts";
import { type Span, spansOfSamples } from "../../../storage/spans.ts";
import { readWindowChunk } from "../../../storage/window-chunk.ts";
import { estimateSpans } from "./estimate-spans.ts";

export interface SpanRequest {
  /** Inclusive. Spans outside may be returned too. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** The values are needed, not only the times. */
  readonly needsGrowth: boolean;
  /** Where to split raw samples; see `spansOfSamples`. */
  readonly endOf: (timeMs: number) => number;
}

export interface SeriesSpans {
  /** In order of time. */
  readonly spans: Span[];
  /** Those made of raw samples. */
  readonly raw: Set<Span>;
  /** Some chunk stores no spans, so they are a guess and their bounds mean nothing. */
  isEstimated: boolean;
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
  { minTimeMs, maxTimeMs }: SpanRequest,
): boolean {
  for (let chunk = chunkOffsets[series]!; chunk < chunkOffsets[series + 1]!; chunk++) {
    const isInside = chunkMinTimesMs[chunk]! <= maxTimeMs && chunkMaxTimesMs[chunk]! >= minTimeMs;
    if (isInside && isHistogramEncoding(chunkEncodings[chunk])) return true;
  }
  return false;
}

/**
 * Undefined if spans cannot describe the series: it has histograms, a downsampled chunk overlaps other data, or part of it is deleted.
 * Overwrites the kernel's columns.
 */
export function readSpans(
  kernel: QueryKernel,
  set: EncodedSeriesSet,
  series: number,
  request: SpanRequest,
): SeriesSpans | undefined {
  if (hasHistograms(set, series, request)) return undefined;
  const { chunkEncodings, chunkMinTimesMs, chunkMaxTimesMs } = set;
  const { minTimeMs, maxTimeMs } = request;
  const found: SeriesSpans = { spans: [], raw: new Set(), isEstimated: false };
  const end = set.chunkOffsets[series + 1]!;
  for (let chunk = set.chunkOffsets[series]!, next = chunk + 1; chunk < end; chunk = next++) {
    if (chunkMinTimesMs[chunk]! > maxTimeMs || chunkMaxTimesMs[chunk]! < minTimeMs) continue;
    if (chunkMinTimesMs[chunk]! <= (found.spans.at(-1)?.lastMs ?? -Infinity)) return undefined;
    if (chunkEncodings[chunk] === CHUNK_ENCODING.windows) {
      if (!addWindows(found, set, chunk, request)) return undefined;
      continue;
    }
    while (next < end && chunkEncodings[next] !== CHUNK_ENCODING.windows) next++;
    kernel.load(set, { minTimeMs, maxTimeMs, fromChunk: chunk, toChunk: next, keepStale: false });
    for (const span of spansOfSamples(kernel.columns(), request.endOf)) {
      found.spans.push(span);
      found.raw.add(span);
    }
  }
  return found;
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
  found.isEstimated ||= timing === undefined;
  const spans =
    timing === undefined ? estimateSpans(parts, resolutionMs, leadMs) : decodeSpans(timing, growth);
  const [first, last] = [spans[0], spans.at(-1)];
  if (first === undefined || last === undefined) return false;
  if (first.firstMs <= (found.spans.at(-1)?.lastMs ?? -Infinity)) return false;
  const windowEndMs = (Math.floor(first.firstMs / resolutionMs) + 1) * resolutionMs - 1;
  const beginMs = Math.min(windowEndMs, last.lastMs) - leadMs;
  // Deletions narrow a chunk's time range. That is harmless only outside the query's.
  if (set.chunkMinTimesMs[chunk]! > Math.max(beginMs, minTimeMs)) return false;
  if (set.chunkMaxTimesMs[chunk]! < Math.min(last.lastMs, maxTimeMs)) return false;
  pushAll(found.spans, spans);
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
