/**
 * Spans for chunks that store none (Thanos', and those of earlier versions). Only the first and last samples of such a chunk have
 * known times; the others are assumed to be scraped at a regular interval.
 */
import { maxOf } from "../../../base/arrays.ts";
import { ChunkKernel, type Columns } from "../../../kernel/host/chunk-kernel.ts";
import type { AggregateParts } from "../../../storage/aggregate-parts.ts";
import { type Span, sampleSpan } from "../../../storage/spans.ts";

let kernel: ChunkKernel | undefined;

/** One span per window; none if the chunk has no counts. `leadMs`: from the start of the chunk to its first point. */
export function estimateSpans(
  { count, counter }: AggregateParts,
  resolutionMs: number,
  leadMs: number,
): Span[] {
  if (count === undefined) return [];
  kernel ??= new ChunkKernel();
  const spans = estimateTimes(kernel.decodePoints(count), resolutionMs, leadMs);
  if (counter !== undefined && spans.length > 0)
    estimateValues(spans, kernel.decodePoints(counter), resolutionMs);
  return spans;
}

function estimateTimes(
  { times, values: counts }: Columns,
  resolutionMs: number,
  leadMs: number,
): Span[] {
  const beginMs = times[0]! - leadMs;
  const endMs = times.at(-1)!;
  const total = counts.reduce((sum, count) => sum + count, 0);
  // Partial windows inflate the first estimate, and gaps the second.
  const intervalMs = Math.min(
    resolutionMs / maxOf(counts),
    (endMs - beginMs) / (total - 1) || Infinity,
  );
  const windowOf = (i: number): number => Math.floor(times[i]! / resolutionMs);
  return Array.from(counts, (count, i) => {
    const isLast = i === times.length - 1;
    const pointMs = times[i]!;
    const startMs = Math.max(beginMs, windowOf(i) * resolutionMs);
    // The first and last scrapes of the window, in phase with the chunk's last sample.
    let firstMs = i === 0 ? startMs : Math.min(pointMs, startMs + ((endMs - startMs) % intervalMs));
    let lastMs = Math.max(firstMs, endMs - Math.ceil((endMs - pointMs) / intervalMs) * intervalMs);
    // Samples missing next to an empty window most likely belong to the same gap.
    const lengthMs = (count - 1) * intervalMs;
    if (i > 0 && windowOf(i - 1) < windowOf(i) - 1) firstMs = Math.max(firstMs, lastMs - lengthMs);
    else if (!isLast && windowOf(i + 1) > windowOf(i) + 1)
      lastMs = Math.min(lastMs, firstMs + lengthMs);
    const span = sampleSpan(Math.round(lastMs), 0);
    if (count > 1) {
      span.count = count;
      span.firstMs = Math.round(firstMs);
      span.intervalMinMs = intervalMs;
      span.intervalMaxMs = resolutionMs;
      // Nothing bounds the values inside the window.
      span.isIrregular = true;
    }
    return span;
  });
}

/** The counter has the first sample, the reset-adjusted value at the end of each window, and the real last value. */
function estimateValues(
  spans: readonly Span[],
  { times, values }: Columns,
  resolutionMs: number,
): void {
  let point = 0;
  let top = values[0]!;
  for (const span of spans) {
    const nextWindowMs = (Math.floor(span.lastMs / resolutionMs) + 1) * resolutionMs;
    while (point < times.length - 2 && times[point + 1]! < nextWindowMs) point++;
    // Rounding can make a stored counter drop.
    top = Math.max(top, values[point]!);
    span.last = top;
  }
  for (const [i, span] of spans.entries()) {
    const [before, after] = [spans[i - 1], spans[i + 1]];
    if (before === undefined) {
      span.first = values[0]!;
      if (span.count > 1 && times[0]! < span.lastMs) span.firstMs = times[0]!;
      continue;
    }
    // The counter may have stood still during a gap, so the pace after it is the better guide.
    const isAfterGap = after !== undefined && span.firstMs - before.lastMs > resolutionMs;
    const pace = Math.max(paceOf(before, span), isAfterGap ? paceOf(span, after) : 0);
    span.first = Math.max(before.last, span.last - pace * (span.lastMs - span.firstMs));
  }
  const final = spans.at(-1)!;
  final.resets = final.last - values.at(-1)!;
  final.last = values.at(-1)!;
}

function paceOf(earlier: Span, later: Span): number {
  return (later.last - earlier.last) / (later.lastMs - earlier.lastMs);
}
