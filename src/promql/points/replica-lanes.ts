/**
 * Reads one window of a lane whose replicas measure the same gauge or total at their own times. It has the points of one replica at a time,
 * and a total goes on from where the previous replica left it.
 */
import { maxOf } from "../../base/arrays.ts";
import { HOLE_INTERVALS } from "../dedup/scrape-interval.ts";
import { REACH_INTERVALS, type Window } from "./chains.ts";
import { comparePoints, endingIn, type Point, zeroLike } from "./point.ts";

/** Returns `base + (to - from) * share` with the times of `base`, or undefined if the three cannot be added. */
export type AddGrowth = (base: Point, from: Point, to: Point, share: number) => Point | undefined;

/** It is true if two of the sets of replicas have none in common. */
export function hasOwnTimes(all: Iterable<{ readonly replicas?: bigint | undefined }>): boolean {
  const sets = new Set<bigint>();
  for (const { replicas } of all) if (replicas) sets.add(replicas);
  return sets.values().some((one) => sets.values().some((other) => (one & other) === 0n));
}

export function firstReplica(replicas: bigint): bigint {
  return replicas & -replicas;
}

/** Functions of counters give `addGrowth`. */
export function fromOneReplica(
  lane: readonly Point[],
  window: Window,
  addGrowth?: AddGrowth,
): readonly Point[] {
  if (!hasOwnTimes(lane)) return lane;
  const known = lane.filter(({ replicas }) => replicas !== undefined);
  const tracks = [...new Set(known.map(({ replicas }) => firstReplica(replicas!)))]
    .sort((a, b) => Number(a - b))
    .map((replica) => known.filter(({ replicas }) => (replicas! & replica) !== 0n));
  const intervalMs = maxOf(tracks.map(intervalOf)) || Infinity;
  // A plain value should not change its replica for a late export, but `rate` has to reach the edges.
  const edgeIntervals = addGrowth === undefined ? REACH_INTERVALS : 1;
  const isHole = (before?: Point, after?: Point): boolean => {
    const fromMs = before?.endMs ?? window.beginMs;
    // A total loses what happens during a restart, however short that is.
    if (addGrowth !== undefined && (after?.startMs ?? fromMs) > fromMs) return true;
    const intervals = before && after ? HOLE_INTERVALS : edgeIntervals;
    return (after?.endMs ?? window.endMs) - fromMs > intervals * intervalMs;
  };
  const whole = tracks.find(
    (track) => !isHole(track.at(-1)) && !track.some((point, i) => isHole(track[i - 1], point)),
  );
  const apartMs = addGrowth === undefined ? intervalMs / 2 : 1;
  const picks =
    whole ??
    tracks.reduce((taken, track) => {
      const added = track.filter(({ endMs }) => {
        const { to } = endingIn(taken, endMs, endMs);
        const [before, after] = [taken[to - 1], taken[to]];
        const isNear = endMs - (before?.endMs ?? -Infinity) < apartMs;
        return !isNear && (after?.endMs ?? Infinity) - endMs > apartMs && isHole(before, after);
      });
      return [...taken, ...added].sort(comparePoints);
    });
  const points = addGrowth ? thinned(spliced(picks, known, addGrowth), intervalMs) : picks;
  return [...lane.filter(({ replicas }) => replicas === undefined), ...points].sort(comparePoints);
}

/** Returns the median time between the points, or 0 if there is only one. */
function intervalOf(track: readonly Point[]): number {
  const gaps = Float64Array.from(track.slice(1), ({ endMs }, i) => endMs - track[i]!.endMs);
  return gaps.sort()[(gaps.length - 1) >> 1] ?? 0;
}

function isSwitch(before: Point, after: Point): boolean {
  return (before.replicas! & after.replicas!) === 0n;
}

function spliced(picks: readonly Point[], all: readonly Point[], addGrowth: AddGrowth): Point[] {
  const points: Point[] = [];
  let base: { readonly sent: Point; readonly shown: Point } | undefined;
  for (const [i, point] of picks.entries()) {
    const before = picks[i - 1];
    let shown: Point | undefined;
    if (before !== undefined && before.startMs !== point.startMs) {
      const growth = isSwitch(before, point) ? growthBetween(before, point, all) : undefined;
      shown = growth && addGrowth(points.at(-1)!, growth.from, growth.to, growth.share);
      base = shown && { sent: point, shown };
    } else if (base !== undefined && point.value >= before!.value)
      shown = addGrowth(base.shown, base.sent, point, 1);
    else base = undefined;
    const { value, histogram } = shown ?? point;
    points.push(shown ? { ...point, value, histogram, isFromZero: false } : point);
  }
  return points;
}

interface Growth {
  readonly from: Point;
  readonly to: Point;
  readonly share: number;
}

/** Two points of one writer say how much the total grew during a switch. The best ones enclose it, and the others lie beside it. */
function growthBetween(last: Point, next: Point, all: readonly Point[]): Growth | undefined {
  const beside = (point: Point, side: 1 | -1): Point | undefined => {
    const own = all.filter(({ startMs }) => startMs === point.startMs);
    return own[own.indexOf(point) + side];
  };
  const gapMs = next.endMs - last.endMs;
  const between = (from?: Point, to?: Point): Growth | undefined => {
    if (from === undefined || to === undefined) return undefined;
    if (!(to.value >= from.value && to.endMs > from.endMs)) return undefined;
    return { from, to, share: Math.min(gapMs / (to.endMs - from.endMs), HOLE_INTERVALS) };
  };
  const sinceStart = (): Growth | undefined => {
    if (!next.isFromZero) return undefined;
    return {
      from: zeroLike(next, next.startMs!),
      to: next,
      share: gapMs / Math.max(gapMs, next.endMs - next.startMs!),
    };
  };
  return (
    between(beside(next, -1), next) ??
    between(last, beside(last, 1)) ??
    sinceStart() ??
    between(next, beside(next, 1)) ??
    between(beside(last, -1), last) ?? { from: next, to: next, share: 0 }
  );
}

/** `rate` takes the mean distance of the points for their interval, which a switch must not shorten. The totals lose no growth by this. */
function thinned(points: readonly Point[], intervalMs: number): Point[] {
  const goesOn = (before?: Point, after?: Point): boolean =>
    before !== undefined &&
    after !== undefined &&
    before.value <= after.value &&
    (before.startMs === after.startMs || isSwitch(before, after));
  const kept: Point[] = [];
  for (const [i, point] of points.entries()) {
    const last = kept.at(-1);
    if (last !== undefined && isSwitch(last, point) && point.endMs - last.endMs < intervalMs) {
      if (goesOn(point, points[i + 1])) continue;
      if (goesOn(kept.at(-2), last)) kept.pop();
    }
    kept.push(point);
  }
  return kept;
}
