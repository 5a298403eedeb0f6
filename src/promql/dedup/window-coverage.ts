/** When a replica was scraped, window by window. Unlike `readSpans`, this accepts chunks that overlap or are cut. */
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isHistogramEncoding,
} from "../../storage/encoded-series.ts";
import { decodeSpans } from "../../storage/span-codec.ts";
import { joinSpans, type Span, spansOfSamples } from "../../storage/spans.ts";
import { readWindowChunk, windowStart } from "../../storage/window-chunk.ts";
import type { LoadRange } from "../engine/set-reader.ts";
import { estimateSpans } from "../functions/spans/estimate-spans.ts";

export interface Coverage {
  /** In order, one for each window with float samples. Only their times and counts are meaningful. */
  readonly spans: readonly Span[];
  /** Start times of the windows that are downsampled. */
  readonly downsampled: ReadonlySet<number>;
}

/** Overwrites the kernel's columns, but not its histogram records. */
export function readCoverage(
  kernel: QueryKernel,
  set: EncodedSeriesSet,
  series: number,
  { minTimeMs, maxTimeMs, resolutionMs }: LoadRange & { readonly resolutionMs: number },
): Coverage {
  const byWindow = new Map<number, Span>();
  const downsampled = new Set<number>();
  const endOf = (timeMs: number): number => windowStart(timeMs, resolutionMs) + resolutionMs - 1;
  for (let chunk = set.chunkOffsets[series]!; chunk < set.chunkOffsets[series + 1]!; chunk++) {
    const [fromMs, toMs] = [set.chunkMinTimesMs[chunk]!, set.chunkMaxTimesMs[chunk]!];
    const encoding = set.chunkEncodings[chunk];
    if (fromMs > maxTimeMs || toMs < minTimeMs || isHistogramEncoding(encoding)) continue;
    const isDownsampled = encoding === CHUNK_ENCODING.windows;
    if (!isDownsampled) {
      const chunks = { fromChunk: chunk, toChunk: chunk + 1 };
      kernel.load(set, { minTimeMs, maxTimeMs, ...chunks, keepStale: false, keepsRecords: true });
    }
    const spans = isDownsampled ? spansOf(set, chunk) : spansOfSamples(kernel.columns(), endOf);
    for (const span of spans) {
      if (span.lastMs < fromMs || span.firstMs > toMs) continue;
      const startMs = windowStart(span.firstMs, resolutionMs);
      if (isDownsampled) downsampled.add(startMs);
      byWindow.set(startMs, combined(byWindow.get(startMs), span));
    }
  }
  return { spans: [...byWindow.values()].sort((a, b) => a.firstMs - b.firstMs), downsampled };
}

function spansOf(set: EncodedSeriesSet, chunk: number): Span[] {
  const { parts, resolutionMs, leadMs } = readWindowChunk(set, chunk);
  if (parts.timing === undefined) return estimateSpans(parts, resolutionMs, leadMs);
  return decodeSpans(parts.timing, undefined);
}

/** Of overlapping copies the kernel reads the fuller one. */
function combined(known: Span | undefined, span: Span): Span {
  if (known === undefined) return span;
  if (span.firstMs > known.lastMs) return joinSpans([known, span]);
  return span.count > known.count ? span : known;
}
