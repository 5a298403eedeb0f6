/**
 * `increase` over spans, with bounds on what the raw samples give. Prometheus' formula needs the first and last samples of the range,
 * their number and the resets between them. Whole spans supply these exactly, so only the two spans at the ends add uncertainty.
 */
import { growthOf, resetBetween, type Span } from "../../../storage/spans.ts";
import { HOLE_INTERVALS } from "../../dedup/scrape-interval.ts";

/** The true value lies in [low, high]. */
export interface Estimate {
  readonly low: number;
  readonly best: number;
  readonly high: number;
}

export interface Increase extends Estimate {
  /** There is a result only with two samples or more. */
  readonly count: Estimate;
}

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
  readonly count: Estimate;
}

/** A sample of a span. */
interface Sample {
  readonly index: Estimate;
  readonly timeMs: Estimate;
  readonly growth: Estimate;
}

type Side = keyof Estimate;

const OPPOSITE = { low: "high", best: "best", high: "low" } as const;

/** Generous for the floating-point error of a sum, relative to its largest term. */
const ROUNDING = 1e-13;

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
    if (ends === undefined || ends.count.best < 1) return undefined;
    const { head, tail, first, last, count } = ends;
    const sampledMs = last.timeMs.best - first.timeMs.best;
    return {
      firstMs: Math.max(head.firstMs, beginMs),
      lastMs: Math.min(tail.lastMs, endMs),
      intervalMs: count.best > 1 ? sampledMs / (count.best - 1) : undefined,
      first: head.first + first.growth.best,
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
    const count = difference(
      last.index,
      first.index,
      this.#counts[this.#to]! - this.#counts[this.#from]! + 1,
    );
    return { head, tail, first, last, count };
  }

  /** Over (beginMs, endMs]. Undefined if there certainly are fewer than two samples. */
  over(beginMs: number, endMs: number): Increase | undefined {
    const ends = this.#ends(beginMs, endMs);
    if (ends === undefined || ends.count.high < 2) return undefined;
    const { head, tail, first, last, count } = ends;
    const resets = this.#resetsBeforeTail();
    const growth =
      tail.lastMs <= endMs
        ? difference(exactly(tail.last - head.first + resets + tail.resets), first.growth)
        : difference(last.growth, first.growth, tail.first - head.first + resets);
    const sampledMs = difference(last.timeMs, first.timeMs);
    const toStartMs = difference(first.timeMs, exactly(beginMs));
    const toEndMs = difference(exactly(endMs), last.timeMs);
    const at = (side: Side): number => {
      const opposite = OPPOSITE[side];
      const average = (one: Side): number => sampledMs[one] / 1000 / (count[OPPOSITE[one]] - 1);
      const slope = growth[side] / (sampledMs[opposite] / 1000);
      // A counter is not extrapolated to below zero. After a reset in the head span, it may start as low as that.
      const mayBeReset = side === "low" && head.resets !== 0 && first.index.high > 0;
      const value = mayBeReset ? 0 : head.first + first.growth[side];
      const before = slope * extension(toStartMs, average, side, mayCutHole(head, beginMs));
      const after = slope * extension(toEndMs, average, side, mayCutHole(tail, endMs));
      if (!Number.isFinite(slope)) return slope;
      return growth[side] + (slope > 0 && value >= 0 ? Math.min(before, value) : before) + after;
    };
    const noise = ROUNDING * (Math.abs(resets) + Math.abs(tail.resets) + first.growth.high);
    const isSure = sampledMs.low > 0 && count.low >= 2 && growth.low >= 0;
    return {
      low: isSure ? at("low") - noise : -Infinity,
      best: at("best"),
      high: isSure ? at("high") + noise : Infinity,
      count,
    };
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

/** Seconds of extrapolation. `isGuess`: a hole spreads the estimated samples, so their distance does not mean that the series ends. */
function extension(
  distanceMs: Estimate,
  average: (side: Side) => number,
  side: Side,
  isGuess: boolean,
): number {
  const whole = distanceMs[side] / 1000;
  const half = average(side) / 2;
  if (side === "best") return isGuess ? whole : extrapolated(whole, average(side));
  if (distanceMs.low / 1000 >= average("high") * 1.1) return half;
  if (distanceMs.high / 1000 < average("low") * 1.1) return whole;
  return side === "low" ? Math.min(whole, half) : average(side) * 1.1;
}

function firstAfter(span: Span, timeMs: number): Sample {
  if (timeMs < span.firstMs)
    return { index: exactly(0), timeMs: exactly(span.firstMs), growth: exactly(0) };
  const index = difference(indexUpTo(span, timeMs), exactly(-1));
  return sampleAt(span, index, timeMs + 1, timeMs + span.intervalMaxMs);
}

function lastUpTo(span: Span, timeMs: number): Sample {
  if (timeMs >= span.lastMs) {
    return {
      index: exactly(span.count - 1),
      timeMs: exactly(span.lastMs),
      growth: exactly(growthOf(span)),
    };
  }
  return sampleAt(span, indexUpTo(span, timeMs), timeMs + 1 - span.intervalMaxMs, timeMs);
}

/** The last sample that is not after a time in [firstMs, lastMs), counted from both ends of the span. */
function indexUpTo(span: Span, timeMs: number): Estimate {
  const { intervalMinMs, intervalMaxMs } = span;
  const intervals = span.count - 1;
  const sinceMs = timeMs - span.firstMs;
  const untilMs = span.lastMs - timeMs;
  return within(
    Math.max(Math.floor(sinceMs / intervalMaxMs), intervals - Math.ceil(untilMs / intervalMinMs)),
    Math.floor((intervals * sinceMs) / (sinceMs + untilMs)),
    Math.min(Math.floor(sinceMs / intervalMinMs), intervals - Math.ceil(untilMs / intervalMaxMs)),
  );
}

function sampleAt(span: Span, index: Estimate, earliestMs: number, latestMs: number): Sample {
  const { firstMs, lastMs, intervalMinMs, intervalMaxMs, deviation, incrementMax } = span;
  const intervals = span.count - 1;
  const left = difference(exactly(intervals), index);
  const timeMs = within(
    Math.max(earliestMs, firstMs + index.low * intervalMinMs, lastMs - left.high * intervalMaxMs),
    firstMs + ((lastMs - firstMs) * index.best) / intervals,
    Math.min(latestMs, firstMs + index.high * intervalMaxMs, lastMs - left.low * intervalMinMs),
  );
  const total = growthOf(span);
  const line = (side: Side): number => total * ((timeMs[side] - firstMs) / (lastMs - firstMs));
  const growth = span.isIrregular
    ? within(-Infinity, line("best"), Infinity)
    : within(
        Math.max(0, line("low") - deviation, total - left.high * incrementMax),
        line("best"),
        Math.min(total, line("high") + deviation, index.high * incrementMax),
      );
  return { index, timeMs, growth };
}

function exactly(value: number): Estimate {
  return { low: value, best: value, high: value };
}

/** Bounds cross by rounding, and in estimated spans; the guess then stands. */
function within(low: number, guess: number, high: number): Estimate {
  if (low > high) return { low: Math.min(high, guess), best: guess, high: Math.max(low, guess) };
  return { low, best: Math.min(high, Math.max(low, guess)), high };
}

function difference(left: Estimate, right: Estimate, plus = 0): Estimate {
  return {
    low: left.low - right.high + plus,
    best: left.best - right.best + plus,
    high: left.high - right.low + plus,
  };
}
