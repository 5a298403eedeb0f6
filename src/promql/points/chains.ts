/**
 * Decides how much each delta counts towards `increase` and `irate` of one window. A chain is a sequence of deltas in which each start is
 * the previous end, which is what one process sends.
 */
import { lowerBound } from "../../base/arrays.ts";
import { endingIn, type Point, type Stretch } from "./point.ts";

/** The sum of the points counts `times / per` times. The two are apart so that whole results come out whole. */
export interface Share {
  readonly points: readonly Point[];
  readonly times: number;
  readonly per: number;
}

export interface Window {
  readonly beginMs: number;
  readonly endMs: number;
}

/** These are a window's running totals, which release 0.5.0 stored in place of deltas. */
export interface Totals {
  readonly points: readonly Point[];
  /** This is the growth from the first to the last. */
  readonly growth: Point;
}

/** As in Prometheus, a series reaches an edge of the window if it is at most this many intervals away. */
export const REACH_INTERVALS = 1.1;

const NONE = -1;

export class Chains {
  readonly #points: readonly Point[];
  readonly #previous: Int32Array;
  readonly #next: Int32Array;

  /** The points are sorted. A link depends on no earlier point than its own two, and on no later one, so every window finds the same. */
  constructor(points: readonly Point[]) {
    this.#points = points;
    this.#previous = new Int32Array(points.length).fill(NONE);
    this.#next = new Int32Array(points.length).fill(NONE);
    const unclaimedByEnd = new Map<number, number[]>();
    for (const [i, point] of points.entries()) {
      const startMs = startOf(point);
      if (startMs === undefined) continue;
      const unclaimed = unclaimedByEnd.get(startMs) ?? [];
      const [before] = unclaimed.splice(nearest(points, unclaimed, 2 * startMs - point.endMs), 1);
      if (before !== undefined) [this.#previous[i], this.#next[before]] = [before, i];
      if (unclaimed.length === 0) unclaimedByEnd.delete(startMs);
      unclaimedByEnd.getOrInsert(point.endMs, []).push(i);
    }
  }

  /** Each chain is extrapolated as Prometheus does it with start timestamps, and a chain of one point counts whole. */
  increase(window: Window, totals?: Totals): Share[] {
    const inside = endingIn(this.#points, window.beginMs, window.endMs);
    const chains = this.#chainsIn(inside);
    const isAlone = chains.length === 1 && totals === undefined;
    const old = totals?.points ?? [];
    const whole: Point[] = [];
    const shares: Share[] = [{ points: whole, times: 1, per: 1 }];
    for (const chain of chains) {
      const [first, last] = [chain[0]!, chain.at(-1)!];
      const startMs = startOf(first) ?? -Infinity;
      const total = old[endingIn(old, startMs - 1, startMs).from];
      const continued = total?.endMs === startMs ? total : undefined;
      if (chain.length === 1 && continued === undefined) {
        whole.push(first);
        continue;
      }
      const isFromStart = startMs > window.beginMs;
      const points = isFromStart ? chain : chain.slice(1);
      const head = continued ?? first;
      const intervals = continued === undefined ? chain.length - 1 : chain.length;
      // The parts of deltas at a failover say nothing about when the next export is due.
      const wholeMs = chain.reduce((most, point) => Math.max(most, point.wholeMs ?? 0), 0);
      const intervalMs = Math.max((last.endMs - head.endMs) / intervals, wholeMs);
      const sampledMs = last.endMs - (isFromStart ? startMs : first.endMs);
      // A single total has no growth of its own that could stand for the time before it.
      const isOpen = continued === undefined ? !isFromStart : old.length === 1;
      const beforeMs = isOpen ? msBefore(window, head, intervalMs, sampledMs, sumOf(points)) : 0;
      const isFollowed = (old.at(-1)?.endMs ?? -Infinity) > last.endMs;
      const afterMs = isFollowed ? 0 : msAfter(window, last, intervalMs, isAlone);
      shares.push({ points, times: sampledMs + beforeMs + afterMs, per: sampledMs });
    }
    if (totals !== undefined && old.length > 1)
      shares.push(shareOfTotals(window, totals, this.#points[inside.to - 1]));
    return shares.filter(({ points }) => points.length > 0);
  }

  /** Adds the rates, per second, of the chains' last points, as far as they end after the newest one's start. */
  latestRate({ beginMs, endMs }: Window): Share[] {
    const { from, to } = endingIn(this.#points, beginMs, endMs);
    const sinceMs = from < to ? this.#latestStart(to - 1, from) : undefined;
    const shares: Share[] = [];
    for (let i = to - 1; sinceMs !== undefined && i >= from; i--) {
      const point = this.#points[i]!;
      if (point.endMs <= sinceMs) break;
      const isContinued = this.#next[i] !== NONE && this.#next[i]! < to;
      const startMs = isContinued ? undefined : this.#latestStart(i, from);
      if (startMs !== undefined)
        shares.push({ points: [point], times: 1000, per: point.endMs - startMs });
    }
    return shares;
  }

  /** `anchored`: the deltas that end in the window count whole. */
  ended({ beginMs, endMs }: Window): Share[] {
    const { from, to } = endingIn(this.#points, beginMs, endMs);
    return from === to ? [] : [{ points: this.#points.slice(from, to), times: 1, per: 1 }];
  }

  /** `smoothed`: each delta counts by the part of its time that lies in the window. */
  prorated({ beginMs, endMs }: Window, lookaheadMs: number): Share[] {
    const { from, to } = endingIn(this.#points, beginMs, endMs + lookaheadMs);
    const whole: Point[] = [];
    const shares: Share[] = [];
    for (let i = from; i < to; i++) {
      const point = this.#points[i]!;
      const startMs = startOf(point) ?? point.endMs - 1;
      const [times, per] = [
        Math.min(point.endMs, endMs) - Math.max(startMs, beginMs),
        point.endMs - startMs,
      ];
      if (times === per) whole.push(point);
      else if (times > 0) shares.push({ points: [point], times, per });
    }
    return whole.length === 0 ? shares : [{ points: whole, times: 1, per: 1 }, ...shares];
  }

  #chainsIn({ from, to }: Stretch): Point[][] {
    const chains: Point[][] = [];
    for (let first = from; first < to; first++) {
      if (this.#previous[first]! >= from) continue;
      const chain: Point[] = [];
      for (let i = first; i !== NONE && i < to; i = this.#next[i]!) chain.push(this.#points[i]!);
      chains.push(chain);
    }
    return chains;
  }

  /** Some senders give no start, or the same one each time. Such a delta covers the time since the previous one. */
  #latestStart(index: number, from: number): number | undefined {
    const point = this.#points[index]!;
    const earlier = endingIn(this.#points, -Infinity, point.endMs - 1).to - 1;
    const before = earlier >= from ? this.#points[earlier] : undefined;
    const startMs = startOf(point);
    return startMs === undefined || startMs === before?.startMs ? before?.endMs : startMs;
  }
}

function startOf({ startMs, endMs }: Point): number | undefined {
  return startMs !== undefined && startMs < endMs ? startMs : undefined;
}

/** A delta continues the point that is most like it in length, if several end at its start. The result is a position in `indexes`. */
function nearest(points: readonly Point[], indexes: readonly number[], startMs: number): number {
  const distanceAt = (at: number): number =>
    at in indexes ? Math.abs(points[indexes[at]!]!.startMs! - startMs) : Infinity;
  const at = lowerBound(indexes, (i) => points[i]!.startMs! < startMs);
  return distanceAt(at - 1) < distanceAt(at) ? at - 1 : at;
}

export function sumOf(points: readonly Point[]): number {
  let sum = 0;
  for (const { value } of points) sum += value;
  return sum;
}

/** The totals are one more chain. It ends where deltas take over. */
function shareOfTotals(window: Window, { points, growth }: Totals, newest?: Point): Share {
  const [first, last] = [points[0]!, points.at(-1)!];
  const sampledMs = last.endMs - first.endMs;
  const intervalMs = sampledMs / (points.length - 1);
  const beforeMs = msBefore(window, first, intervalMs, sampledMs, growth.value);
  const isFollowed = newest !== undefined && newest.endMs > last.endMs;
  const afterMs = isFollowed ? 0 : msAfter(window, last, intervalMs, false);
  return { points: [growth], times: sampledMs + beforeMs + afterMs, per: sampledMs };
}

/** A chain is not extrapolated to before the time at which its first value would have been zero. */
function msBefore(
  { beginMs }: Window,
  first: Point,
  intervalMs: number,
  sampledMs: number,
  growth: number,
): number {
  const gapMs = first.endMs - beginMs;
  const reachMs = gapMs < intervalMs * REACH_INTERVALS ? gapMs : intervalMs / 2;
  const isBounded = growth > 0 && first.value >= 0;
  return isBounded ? Math.min(reachMs, (sampledMs * first.value) / growth) : reachMs;
}

/** Prometheus adds half an interval to a series that has ended. For each of many short chains, that would add up to a large error. */
function msAfter({ endMs }: Window, last: Point, intervalMs: number, isAlone: boolean): number {
  const gapMs = endMs - last.endMs;
  if (gapMs < intervalMs * REACH_INTERVALS) return gapMs;
  return isAlone ? intervalMs / 2 : 0;
}
