/**
 * `increase` over spans. Prometheus' formula needs the first and last samples of the range,
 * their number and the resets between them. Whole spans supply these exactly, so only the two spans at the ends are estimated.
 */
import { growthOf, resetBetween, type Span } from "../../../storage/spans.ts";
import { HOLE_INTERVALS } from "../../dedup/scrape-interval.ts";

/** The part of a range that has samples. It reaches an end of the range that cuts a span. */
export interface Extent {
  readonly firstMs: number;
  readonly lastMs: number;
  /** On average. Undefined for a single sample. */
  readonly intervalMs: number | undefined;
  /** The value of the first. */
  readonly first: number;
  /** The index of the span that has the last. */
  readonly lastSpan: number;
}

interface Ends {
  readonly head: Span;
  readonly tail: Span;
  readonly first: Sample;
  readonly last: Sample;
  readonly count: number;
}

/** A sample of a span. */
interface Sample {
  readonly index: number;
  readonly timeMs: number;
  readonly growth: number;
}

/** A sample's place in its span: it lies in [low, high]. */
interface Place {
  readonly low: number;
  readonly best: number;
  readonly high: number;
}

/** For ranges that move forward in time. */
export class SpanIncrease {
  readonly #spans: readonly Span[];
  /** The number of samples before each span. */
  readonly #counts: number[] = [0];
  /** Resets inside a span and between it and the next. A running total would lose small ones to rounding. */
  readonly #resets: { readonly span: number; readonly value: number }[] = [];
  #from = 0;
  #to = -1;
  #firstReset = 0;

  constructor(spans: readonly Span[]) {
    this.#spans = spans;
    for (let span = 0; span < spans.length; span++) {
      const { count, resets, last } = spans[span]!;
      this.#counts.push(this.#counts[span]! + count);
      const value = resets + resetBetween(last, spans[span + 1]?.first ?? last);
      if (value !== 0) this.#resets.push({ span, value });
    }
  }

  /** Of (beginMs, endMs]. Undefined if it has no sample. */
  extent(beginMs: number, endMs: number): Extent | undefined {
    const ends = this.#ends(beginMs, endMs);
    if (ends === undefined || ends.count < 1) return undefined;
    const { head, tail, first, last, count } = ends;
    const sampledMs = last.timeMs - first.timeMs;
    return {
      firstMs: Math.max(head.firstMs, beginMs),
      lastMs: Math.min(tail.lastMs, endMs),
      intervalMs: count > 1 ? sampledMs / (count - 1) : undefined,
      first: head.first + first.growth,
      lastSpan: this.#to,
    };
  }

  #ends(beginMs: number, endMs: number): Ends | undefined {
    const spans = this.#spans;
    while (this.#from < spans.length && spans[this.#from]!.lastMs <= beginMs) this.#from++;
    while (this.#to + 1 < spans.length && spans[this.#to + 1]!.firstMs <= endMs) this.#to++;
    if (this.#from > this.#to) return undefined;
    const head = spans[this.#from]!;
    const tail = spans[this.#to]!;
    const first = firstAfter(head, beginMs);
    const last = lastUpTo(tail, endMs);
    const before = this.#counts[this.#to]! - this.#counts[this.#from]!;
    const count = last.index - first.index + before + 1;
    return { head, tail, first, last, count };
  }

  /** Over (beginMs, endMs]. Undefined if there certainly are fewer than two samples. */
  over(beginMs: number, endMs: number): number | undefined {
    const ends = this.#ends(beginMs, endMs);
    if (ends === undefined || ends.count < 2) return undefined;
    const { head, tail, first, last, count } = ends;
    const resets = this.#resetsBeforeTail();
    const growth =
      tail.lastMs <= endMs
        ? tail.last - head.first + resets + tail.resets - first.growth
        : last.growth - first.growth + (tail.first - head.first + resets);
    const sampled = (last.timeMs - first.timeMs) / 1000;
    const slope = growth / sampled;
    if (!Number.isFinite(slope)) return slope;
    // A hole spreads the estimated samples, so their distance does not mean that the series ends.
    const extension = (distanceMs: number, isGuess: boolean): number =>
      isGuess ? distanceMs / 1000 : extrapolated(distanceMs / 1000, sampled / (count - 1));
    const before = slope * extension(first.timeMs - beginMs, mayCutHole(head, beginMs));
    const after = slope * extension(endMs - last.timeMs, mayCutHole(tail, endMs));
    // A counter is not extrapolated to below zero.
    const value = head.first + first.growth;
    return growth + (slope > 0 && value >= 0 ? Math.min(before, value) : before) + after;
  }

  #resetsBeforeTail(): number {
    const resets = this.#resets;
    while ((resets[this.#firstReset]?.span ?? Infinity) < this.#from) this.#firstReset++;
    let sum = 0;
    for (let i = this.#firstReset; i < resets.length && resets[i]!.span < this.#to; i++)
      sum += resets[i]!.value;
    return sum;
  }
}

/** To the end of the range if that is within 1.1 average intervals, otherwise half an interval. */
export function extrapolated(distance: number, interval: number): number {
  return distance >= interval * 1.1 ? interval / 2 : distance;
}

function mayCutHole(span: Span, timeMs: number): boolean {
  const hasHole = span.intervalMaxMs > HOLE_INTERVALS * span.intervalMinMs;
  return hasHole && span.firstMs <= timeMs && timeMs < span.lastMs;
}

function firstAfter(span: Span, timeMs: number): Sample {
  if (timeMs < span.firstMs) return { index: 0, timeMs: span.firstMs, growth: 0 };
  const { low, best, high } = placeUpTo(span, timeMs);
  const next = { low: low + 1, best: best + 1, high: high + 1 };
  return sampleAt(span, next, timeMs + 1, timeMs + span.intervalMaxMs);
}

function lastUpTo(span: Span, timeMs: number): Sample {
  if (timeMs >= span.lastMs)
    return { index: span.count - 1, timeMs: span.lastMs, growth: growthOf(span) };
  return sampleAt(span, placeUpTo(span, timeMs), timeMs + 1 - span.intervalMaxMs, timeMs);
}

/** The last sample that is not after a time in [firstMs, lastMs), counted from both ends of the span. */
function placeUpTo(span: Span, timeMs: number): Place {
  const { intervalMinMs, intervalMaxMs } = span;
  const intervals = span.count - 1;
  const sinceMs = timeMs - span.firstMs;
  const untilMs = span.lastMs - timeMs;
  const low = Math.max(
    Math.floor(sinceMs / intervalMaxMs),
    intervals - Math.ceil(untilMs / intervalMinMs),
  );
  const high = Math.min(
    Math.floor(sinceMs / intervalMinMs),
    intervals - Math.ceil(untilMs / intervalMaxMs),
  );
  const best = within(low, Math.floor((intervals * sinceMs) / (sinceMs + untilMs)), high);
  return low > high
    ? { low: Math.min(high, best), best, high: Math.max(low, best) }
    : { low, best, high };
}

/** On the span's straight line, as far as its intervals and its largest increment allow. */
function sampleAt(
  span: Span,
  { low, best, high }: Place,
  earliestMs: number,
  latestMs: number,
): Sample {
  const { firstMs, lastMs, intervalMinMs, intervalMaxMs, incrementMax } = span;
  const intervals = span.count - 1;
  const timeMs = within(
    Math.max(earliestMs, firstMs + low * intervalMinMs, lastMs - (intervals - low) * intervalMaxMs),
    firstMs + ((lastMs - firstMs) * best) / intervals,
    Math.min(latestMs, firstMs + high * intervalMaxMs, lastMs - (intervals - high) * intervalMinMs),
  );
  const total = growthOf(span);
  const line = total * ((timeMs - firstMs) / (lastMs - firstMs));
  const growth = span.isIrregular
    ? line
    : within(
        Math.max(0, total - (intervals - low) * incrementMax),
        line,
        Math.min(total, high * incrementMax),
      );
  return { index: best, timeMs, growth };
}

/** Limits cross by rounding, and in estimated spans; the guess then stands. */
function within(low: number, guess: number, high: number): number {
  return low > high ? guess : Math.min(high, Math.max(low, guess));
}
