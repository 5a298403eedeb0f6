/**
 * A span summarises consecutive samples of a series. It gives `rate` over whole spans exactly, and bounds the error where a range
 * ends inside one. The growth of a sample is its value, minus the span's first value, plus the resets up to it.
 */
import type { Columns } from "../kernel/host/chunk-kernel.ts";

export interface Span {
  count: number;
  firstMs: number;
  lastMs: number;
  /** Between neighbouring samples; 0 for a single sample. */
  intervalMinMs: number;
  intervalMaxMs: number;
  /** Some value is negative, NaN or large enough to overflow a sum. Growth may then fall, and the bounds below do not hold. */
  isIrregular: boolean;
  first: number;
  last: number;
  /** Sum of the values that are followed by a smaller one. */
  resets: number;
  /** No sample's growth is further than this from the straight line between the first and last samples. */
  deviation: number;
  /** No sample's growth exceeds that of the sample before by more than this. */
  incrementMax: number;
}

export const REGULAR_MAX = 1e150;

export function sampleSpan(timeMs: number, value: number): Span {
  return {
    count: 1,
    firstMs: timeMs,
    lastMs: timeMs,
    intervalMinMs: 0,
    intervalMaxMs: 0,
    isIrregular: !(value >= 0 && value <= REGULAR_MAX),
    first: value,
    last: value,
    resets: 0,
    deviation: 0,
    incrementMax: 0,
  };
}

export function growthOf({ first, last, resets }: Span): number {
  return last - first + resets;
}

/** What a counter reset between two neighbouring samples takes away; 0 if there is none. */
export function resetBetween(before: number, after: number): number {
  return after < before ? before : 0;
}

/** Splits samples into spans. `endOf` gives the last millisecond (inclusive) of the span that starts at a time. */
export function spansOfSamples(samples: Columns, endOf: (timeMs: number) => number): Span[] {
  const { times } = samples;
  const spans: Span[] = [];
  for (let from = 0, to = 1; from < times.length; from = to++) {
    const endMs = endOf(times[from]!);
    while (to < times.length && times[to]! <= endMs) to++;
    spans.push(spanOf(samples, from, to));
  }
  return spans;
}

function spanOf({ times, values }: Columns, from: number, to: number): Span {
  const span = sampleSpan(times[from]!, values[from]!);
  for (let i = from + 1; i < to; i++) append(span, times[i]!, values[i]!);
  const slope = growthOf(span) / (span.lastMs - span.firstMs);
  let resets = 0;
  for (let i = from + 1; i < to - 1; i++) {
    resets += resetBetween(values[i - 1]!, values[i]!);
    const distance = values[i]! - span.first + resets - slope * (times[i]! - span.firstMs);
    span.deviation = Math.max(span.deviation, Math.abs(distance));
  }
  return span;
}

/** Updates everything but the deviation, which depends on the final line. */
function append(span: Span, timeMs: number, value: number): void {
  const intervalMs = timeMs - span.lastMs;
  if (span.count === 1 || intervalMs < span.intervalMinMs) span.intervalMinMs = intervalMs;
  if (intervalMs > span.intervalMaxMs) span.intervalMaxMs = intervalMs;
  if (!(value >= 0 && value <= REGULAR_MAX)) span.isIrregular = true;
  const increment = value < span.last ? value : value - span.last;
  if (increment > span.incrementMax) span.incrementMax = increment;
  span.resets += resetBetween(span.last, value);
  span.count++;
  span.lastMs = timeMs;
  span.last = value;
}

/** One span for one or more consecutive ones. */
export function joinSpans(parts: readonly Span[]): Span {
  if (parts.length === 1) return parts[0]!;
  const span = { ...parts[0]! };
  const growthBefore = [0];
  for (const part of parts.slice(1)) {
    append(span, part.firstMs, part.first);
    growthBefore.push(growthOf(span));
    if (part.count === 1) continue;
    span.count += part.count - 1;
    span.lastMs = part.lastMs;
    span.intervalMinMs = Math.min(span.intervalMinMs, part.intervalMinMs);
    span.intervalMaxMs = Math.max(span.intervalMaxMs, part.intervalMaxMs);
    span.isIrregular ||= part.isIrregular;
    span.last = part.last;
    span.resets += part.resets;
    span.incrementMax = Math.max(span.incrementMax, part.incrementMax);
  }
  const slope = growthOf(span) / (span.lastMs - span.firstMs);
  for (const [i, part] of parts.entries()) {
    // Two straight lines are furthest apart at one of their ends.
    const atFirst = growthBefore[i]! - slope * (part.firstMs - span.firstMs);
    const atLast = growthBefore[i]! + growthOf(part) - slope * (part.lastMs - span.firstMs);
    const distance = Math.max(Math.abs(atFirst), Math.abs(atLast)) + part.deviation;
    span.deviation = Math.max(span.deviation, distance);
  }
  return span;
}
