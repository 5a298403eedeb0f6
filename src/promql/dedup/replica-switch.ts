/**
 * Decides what a counter did between a sample of one replica and the following sample of another. Floats and native histograms
 * share this decision. A false reset or a false match would add a counter's whole value, so both need evidence from a replica's
 * own samples.
 */
import { HOLE_INTERVALS } from "./scrape-interval.ts";
import { countBefore } from "./track.ts";

export interface Counter {
  readonly times: Float64Array;
  /** For histograms, their counts. */
  readonly values: Float64Array;
  hasReset(from: number, to: number): boolean;
}

export interface CounterSample {
  readonly counter: Counter;
  readonly place: number;
}

/** Two samples of one replica that enclose a switch or, failing that, lie in or beside it. */
interface Witness {
  readonly side: "last" | "next";
  readonly from: number;
  readonly to: number;
  /** The switch's share of the time between the two. */
  readonly share: number;
}

export interface Switch extends Witness {
  /**
   * - `sameCounter`: as sampled, unless the value fell.
   * - `otherCounter`: it gained the witness's growth times its share.
   * - `mayReset`: as sampled, and a fall is a reset.
   */
  readonly kind: "sameCounter" | "otherCounter" | "mayReset";
}

export function judgeSwitch(last: CounterSample, next: CounterSample, nearMs: number): Switch {
  const [lastMs, nextMs] = [timeOf(last), timeOf(next)];
  const witness = (side: Witness["side"], from: number, to: number) => {
    const { counter } = side === "last" ? last : next;
    const spanMs = counter.times[to]! - counter.times[from]!;
    // An outage of the target leaves the same gap in every replica.
    if (!(spanMs <= nearMs + nextMs - lastMs)) return undefined;
    const hasReset = counter.hasReset(from, to);
    return { side, from, to, share: (nextMs - lastMs) / spanMs, hasReset };
  };
  const byNext = witness("next", countBefore(next.counter.times, lastMs + 1) - 1, next.place);
  const byLast = witness("last", last.place, countBefore(last.counter.times, nextMs));

  // A reset that only one replica saw is its own restart, or lies outside the switch.
  const steadyNext = byNext?.hasReset === false ? byNext : undefined;
  const steadyLast = byLast?.hasReset === false ? byLast : undefined;
  const closer = (steadyLast?.share ?? 0) > (steadyNext?.share ?? 0) ? steadyLast : steadyNext;
  if (closer !== undefined) {
    // Across a gap almost any value fits, so the samples before it are compared too.
    const differs =
      (steadyNext !== undefined && !fits(last, next.counter, nearMs)) ||
      (steadyLast !== undefined && !fits(next, last.counter, nearMs)) ||
      (steadyNext !== undefined &&
        !fits({ counter: next.counter, place: steadyNext.from }, last.counter, nearMs, nearMs));
    return { ...closer, kind: differs ? "otherCounter" : "sameCounter" };
  }
  if (byNext !== undefined) return { ...byNext, kind: "mayReset" };
  if (byLast !== undefined && valueOf(next) <= ceiling(last.counter, byLast.to, nextMs, nearMs)) {
    return { ...byLast, kind: "mayReset" };
  }
  return (
    handOver(last, next, nearMs) ?? {
      // No replica has seen it grow.
      kind: "otherCounter",
      side: "next",
      from: next.place,
      to: next.place,
      share: 0,
    }
  );
}

/** One replica ends where the other begins, and no scrape is missing: the counter goes on as it does nearby. */
function handOver(last: CounterSample, next: CounterSample, nearMs: number): Switch | undefined {
  const [lastMs, nextMs] = [timeOf(last), timeOf(next)];
  const witness = (side: Witness["side"], from: number, to: number) => {
    const { counter } = side === "last" ? last : next;
    const spanMs = counter.times[to]! - counter.times[from]!;
    const share = (nextMs - lastMs) / spanMs;
    const growth = counter.values[to]! - counter.values[from]!;
    const isNear = spanMs > 0 && spanMs <= nearMs && share <= HOLE_INTERVALS;
    const isSteady = Number.isFinite(growth) && !counter.hasReset(from, to);
    return isNear && isSteady ? { side, from, to, share, growth } : undefined;
  };
  const before = witness("last", last.place - 1, last.place);
  const after = witness("next", next.place, next.place + 1);
  // The smaller rate, so that a burst beside the switch does not count twice.
  const beside =
    before && after && after.share * after.growth < before.share * before.growth
      ? after
      : (before ?? after);
  const found =
    witness("next", countBefore(next.counter.times, lastMs), next.place) ??
    witness("last", last.place, countBefore(last.counter.times, nextMs + 1) - 1) ??
    beside;
  if (found === undefined) return undefined;
  const gain = valueOf(next) - valueOf(last);
  const isSame = gain >= 0 && gain <= Math.max(1, found.share) * found.growth;
  return { ...found, kind: isSame ? "sameCounter" : "otherCounter" };
}

/** False only if the counter's samples around that time rule out the sample's value. */
function fits(
  sample: CounterSample,
  counter: Counter,
  nearMs: number,
  spanMaxMs = Infinity,
): boolean {
  const { times, values } = counter;
  const timeMs = timeOf(sample);
  const after = countBefore(times, timeMs);
  const before = times[after] === timeMs ? after : after - 1;
  const isEnclosed = times[after]! - times[before]! <= spanMaxMs;
  if (!isEnclosed || counter.hasReset(before, after)) return true;
  const floor = Math.min(values[before]!, nearby(counter, before - 1, timeMs, nearMs) ?? Infinity);
  const value = valueOf(sample);
  return value >= floor && value <= ceiling(counter, after, timeMs, nearMs);
}

/** The most that the counter can have shown at a time up to its sample `after`. */
function ceiling(counter: Counter, after: number, timeMs: number, nearMs: number): number {
  return Math.max(counter.values[after]!, nearby(counter, after + 1, timeMs, nearMs) ?? -Infinity);
}

/** Replicas read a counter a little earlier or later than they say, so a neighbouring sample counts too. */
function nearby(
  { times, values }: Counter,
  place: number,
  timeMs: number,
  nearMs: number,
): number | undefined {
  return Math.abs((times[place] ?? Infinity) - timeMs) <= nearMs ? values[place] : undefined;
}

function timeOf({ counter, place }: CounterSample): number {
  return counter.times[place]!;
}

function valueOf({ counter, place }: CounterSample): number {
  return counter.values[place]!;
}
