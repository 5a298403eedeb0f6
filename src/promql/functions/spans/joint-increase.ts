/**
 * `increase` of a counter that several sources have seen: replicas, or overlapping copies of a block.
 *
 * The growth up to a time is the most that can be added up from stretches that do not overlap, each seen by one source. So nothing
 * counts twice, no source alone has seen more, and the sources need not count from the same value. A reset to a negative value is
 * negative growth in PromQL. Such losses are added up in the same way, and subtracted.
 */
import { maxOf, minOf } from "../../../base/arrays.ts";
import { growthOf, REGULAR_MAX, resetBetween, type Span } from "../../../storage/spans.ts";
import { countBefore } from "../../dedup/track.ts";
import type { SeriesSpans } from "./read-spans.ts";
import { type Extent, extrapolated, SpanIncrease } from "./span-increase.ts";

/** The first or last sample of a span. */
interface Knot {
  readonly source: number;
  readonly timeMs: number;
  /** If the time is only the latest possible. */
  readonly earliestMs?: number | undefined;
  readonly value: number;
  /** Since the source's previous knot. */
  readonly gained: number;
  readonly wasReset: boolean;
  /** The source has a next knot, and no reset before it. */
  goesOn?: boolean;
  /** The span that begins here, if it has more samples and its growth never falls. */
  readonly opens?: Span | undefined;
}

interface OpenSpan {
  readonly span: Span;
  /** The growth at its first sample. */
  readonly start: number;
}

/** A part of a range. */
export interface Piece {
  readonly growth: number;
  /** The samples of each source in and next to it. */
  readonly seen: readonly Extent[];
}

/** Over (beginMs, endMs], which the pieces make up. Undefined unless some source has two samples there. */
export function increaseOf(
  pieces: readonly Piece[],
  beginMs: number,
  endMs: number,
): number | undefined {
  // The slowest source may be the only one at an end of the range. A hole inflates the interval of its piece.
  const intervalMs = minOf(
    pieces.flatMap(({ seen }) => {
      const intervalsMs = seen.flatMap((one) => one.intervalMs ?? []);
      return intervalsMs.length === 0 ? [] : maxOf(intervalsMs);
    }),
  );
  if (intervalMs === Infinity) return undefined;
  const seen = pieces.flatMap((piece) => piece.seen);
  const { firstMs, first } = seen.reduce((a, b) => (b.firstMs < a.firstMs ? b : a));
  const lastMs = maxOf(seen.map((one) => one.lastMs));
  const growth = pieces.reduce((sum, piece) => sum + piece.growth, 0);
  const slope = growth / (lastMs - firstMs);
  const before = slope * extrapolated(firstMs - beginMs, intervalMs);
  const after = slope * extrapolated(endMs - lastMs, intervalMs);
  // A counter is not extrapolated to below zero.
  return growth + (first >= 0 ? Math.min(before, first) : before) + after;
}

/** For ranges that move forward in time. */
export class JointIncrease {
  readonly #sources: readonly SpanIncrease[];
  readonly #times: Float64Array;
  readonly #growth: Float64Array;

  private constructor(sources: readonly SeriesSpans[], knots: readonly Knot[], isShared: boolean) {
    this.#sources = sources.map(({ spans }) => new SpanIncrease(spans));
    const times = Float64Array.from(knots, ({ timeMs }) => timeMs);
    // A guessed knot may lag behind the other sources, so only the last one of a window shapes the line.
    const isKept = (_: number, i: number): boolean =>
      knots[i]!.earliestMs === undefined || knots[i]!.earliestMs !== knots[i + 1]?.earliestMs;
    this.#times = times.filter(isKept);
    const growth = growthAt(knots, times, sources.length, isShared);
    if (knots.some(({ gained }) => gained < 0)) {
      const losses = growthAt(knots.map(lossAt), times, sources.length, isShared);
      for (const [i, lost] of losses.entries()) growth[i]! -= lost;
    }
    this.#growth = growth.filter(isKept);
  }

  /**
   * Undefined if some value is NaN, or so large that it would swallow all later growth. `around` has the sources over a longer time,
   * to tell whether they count from the same value, and go on without a reset.
   */
  static of(
    sources: readonly SeriesSpans[],
    around: readonly SeriesSpans[],
  ): JointIncrease | undefined {
    const knots = knotsOfAll(sources);
    const canAdd = knots.every(({ gained }) => Math.abs(gained) <= REGULAR_MAX);
    if (!canAdd) return undefined;
    const wider = knotsOfAll(around);
    for (const knot of knots) {
      knot.goesOn ??= wider.some(
        (one) => one.goesOn === true && one.timeMs === knot.timeMs && one.value === knot.value,
      );
    }
    return new JointIncrease(sources, knots, isOneCounter(wider));
  }

  /** The part (fromMs, toMs] of what the sources have seen in (beginMs, endMs]. */
  piece(beginMs: number, endMs: number, fromMs: number, toMs: number): Piece {
    const seen = this.#sources.flatMap((source) => source.extent(beginMs, endMs) ?? []);
    if (seen.length === 0) return { growth: 0, seen };
    const firstMs = Math.max(fromMs, minOf(seen.map((one) => one.firstMs)));
    const lastMs = Math.min(toMs, maxOf(seen.map((one) => one.lastMs)));
    return { growth: this.#at(lastMs) - this.#at(firstMs), seen };
  }

  #at(timeMs: number): number {
    const [times, growth] = [this.#times, this.#growth];
    const next = countBefore(times, Math.floor(timeMs) + 1);
    if (next === 0 || next === times.length) return growth[Math.max(0, next - 1)]!;
    const share = (timeMs - times[next - 1]!) / (times[next]! - times[next - 1]!);
    return growth[next - 1]! + share * (growth[next]! - growth[next - 1]!);
  }
}

function knotsOfAll(sources: readonly SeriesSpans[]): Knot[] {
  return sources.flatMap(knotsOf).sort((left, right) => left.timeMs - right.timeMs);
}

function knotsOf({ spans, guessed }: SeriesSpans, source: number): Knot[] {
  const knots = spans.flatMap((span, i): Knot[] => {
    const before = spans[i - 1]?.last ?? span.first;
    const gained = span.first - before + resetBetween(before, span.first);
    const wasReset = span.first < before;
    const [earliestMs, timeMs] = guessed.get(span) ?? [undefined, span.lastMs];
    const isEstimated = earliestMs !== undefined;
    const mayFall = span.isIrregular && !isEstimated;
    // Rounding can make it negative.
    const inside = mayFall ? growthOf(span) : Math.max(0, growthOf(span));
    const last = { source, timeMs, earliestMs, value: span.last };
    const hasReset = span.resets !== 0 || inside < 0;
    // Of an estimated span only the last value is known.
    if (span.count === 1 || (isEstimated && i > 0)) {
      return [{ ...last, gained: gained + inside, wasReset: wasReset || hasReset }];
    }
    const opens = mayFall && hasReset ? undefined : span;
    return [
      { source, timeMs: span.firstMs, value: span.first, gained, wasReset, opens },
      { ...last, gained: inside, wasReset: hasReset },
    ];
  });
  for (let i = 1; i < knots.length; i++) knots[i - 1]!.goesOn = !knots[i]!.wasReset;
  return knots;
}

function lossAt(knot: Knot): Knot {
  return { ...knot, gained: -knot.gained, goesOn: false, opens: undefined };
}

/** The values fall only at resets, so a stretch may also lead from one source's sample to another's. */
function isOneCounter(knots: readonly Knot[]): boolean {
  return knots.every(
    ({ value, wasReset }, i) => wasReset || value >= (knots[i - 1]?.value ?? value),
  );
}

function growthAt(
  knots: readonly Knot[],
  times: Float64Array,
  sourceCount: number,
  isShared: boolean,
): Float64Array {
  const growth = new Float64Array(knots.length);
  /** By source: what it will have reached at its next knot is at least `base` plus that knot's gain. */
  const bases = new Float64Array(sourceCount).fill(-Infinity);
  const open = new Map<number, OpenSpan>();
  /** By source: the span of another source inside which it begins. */
  const hosts = new Map<number, OpenSpan>();
  let reached = 0;
  for (const [i, { source, timeMs, earliestMs, value, gained, opens }] of knots.entries()) {
    open.delete(source);
    const host = bases[source] === -Infinity ? open.values().next().value : undefined;
    if (host !== undefined) hosts.set(source, host);
    const before = knots[i - 1];
    if (isShared && before?.goesOn === true) reached += Math.max(0, value - before.value);
    const own = bases[source]! + Math.max(0, gained);
    reached = Math.max(reached, own);
    // One source can take over from another inside a span, as far as the span's bounds prove growth.
    for (const { span, start } of open.values()) {
      reached = Math.max(reached, start + leastGrowth(span, timeMs - span.firstMs));
    }
    for (const [other, { span }] of open) {
      const rest = leastGrowth(span, span.lastMs - timeMs);
      bases[other] = Math.max(bases[other]!, reached + rest - growthOf(span));
    }
    growth[i] = reached;
    // A source goes on from what had certainly been reached when it took the sample.
    const certain = earliestMs === undefined ? reached : growth[countBefore(times, earliestMs) - 1];
    bases[source] = Math.max(own, certain ?? 0);
    // Where values decide, the bounds would add a small difference between the sources again in every window.
    if (opens === undefined || (isShared && opens.resets === 0)) continue;
    open.set(source, { span: opens, start: reached });
  }
  raiseLateStarts(growth, knots, hosts);
  // Knots of one time share a value.
  for (let i = knots.length - 2; i >= 0; i--) {
    if (knots[i]!.timeMs === knots[i + 1]!.timeMs) growth[i] = growth[i + 1]!;
  }
  return growth;
}

/**
 * A source that begins inside another's span starts from a lower bound, which a hole in that span makes far too low. Its knots there
 * are counted back from its next one, or else put on the span's line.
 */
function raiseLateStarts(
  growth: Float64Array,
  knots: readonly Knot[],
  hosts: ReadonlyMap<number, OpenSpan>,
): void {
  const later = new Map<number, number>();
  for (let i = knots.length - 1; i >= 0; i--) {
    const { source, timeMs } = knots[i]!;
    const [host, next] = [hosts.get(source), later.get(source)];
    later.set(source, i);
    if (host === undefined || timeMs >= host.span.lastMs) continue;
    if (knots[next ?? i]!.earliestMs !== undefined) continue;
    const { span, start } = host;
    const implied =
      next === undefined
        ? start + (growthOf(span) * (timeMs - span.firstMs)) / (span.lastMs - span.firstMs)
        : growth[next]! - Math.max(0, knots[next]!.gained);
    growth[i] = Math.max(growth[i]!, Math.min(growth[i + 1]!, implied));
  }
}

/** In the first or the last `lengthMs` of a span. */
function leastGrowth(span: Span, lengthMs: number): number {
  const share = (lengthMs - span.intervalMaxMs) / (span.lastMs - span.firstMs);
  return share > 0 ? Math.max(0, share * growthOf(span) - span.deviation) : 0;
}
