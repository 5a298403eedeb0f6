/**
 * Makes the deltas of two replicas cover each instant once. A delta that is partly covered counts with its uncovered share:
 *
 *     first     ├───┼───┤       ├───┼───┤
 *     second      ├───┼───┼───┼───┼───┤
 *     result    ├───┼───┼─┼───┼─┼───┼───┤
 *
 * What counts at a time depends on no delta that ends more than `NEAR_MS` later, so every query finds the same.
 */
import { dedupMarginMs } from "../dedup/margin.ts";
import { REACH_INTERVALS } from "./chains.ts";
import { comparePoints, endingIn, type Point } from "./point.ts";

export const NEAR_MS = dedupMarginMs({ resolutionMaxMs: 0 });

/** A read has this much before its range. A delta's time before that counts in each replica. */
export const BEFORE_MS = 3 * NEAR_MS;

/** Returns a new histogram with `times / per` of the observations. */
export type ScaleHistogram = (histogram: Uint8Array, times: number, per: number) => Uint8Array;

/** These are the points that only one of two replicas has. */
export interface OwnPoints {
  readonly first: readonly Point[];
  readonly second: readonly Point[];
}

interface Span {
  readonly point: Point;
  readonly startMs: number;
  readonly endMs: number;
  readonly isFirst: boolean;
  /** A query may not see such a delta from its start, so it yields to all that end before it. */
  readonly isLong: boolean;
  /** It adjoins a delta that both replicas have. */
  readonly isRelayed: boolean;
  /** It counts at these times. */
  readonly parts: [fromMs: number, toMs: number][];
}

/** Each own delta starts before its end. `common` has the sorted deltas that both replicas have. The result lacks them, and is not sorted. */
export function coveringOnce(
  { first, second }: OwnPoints,
  common: readonly Point[],
  scale: ScaleHistogram,
): Point[] {
  if (first.length === 0 || second.length === 0) return [...first, ...second];
  const commonByStart = Map.groupBy(common, ({ startMs }) => startMs);
  const spanOf = (point: Point, isFirst: boolean): Span => {
    const [startMs, endMs] = [point.startMs!, point.endMs];
    const before = endingIn(common, startMs - 1, startMs);
    const isContinued = (commonByStart.get(endMs)?.[0]?.endMs ?? Infinity) - startMs <= NEAR_MS;
    const isLong = endMs - startMs > NEAR_MS;
    const isRelayed = !isLong && (before.from < before.to || isContinued);
    return { point, startMs, endMs, isFirst, isLong, isRelayed, parts: [] };
  };
  const spans = [
    ...first.map((point) => spanOf(point, true)),
    ...second.map((point) => spanOf(point, false)),
  ].sort((a, b) => comparePoints(a.point, b.point));
  findParts(spans);
  const points = spans.map(({ point }) => point);
  return spans.flatMap((span) => {
    const { point, startMs, endMs, parts } = span;
    let countedMs = 0;
    for (const [fromMs, toMs] of parts) countedMs += toMs - fromMs;
    if (countedMs === endMs - startMs) return point;
    if (countedMs === 0) return [];
    if (span.isLong) return partOf(point, endMs - countedMs, endMs, scale);
    return parts
      .filter(([, toMs]) => {
        const { from, to } = endingIn(points, toMs - NEAR_MS, toMs + NEAR_MS);
        return !isSameBurst(span, spans.slice(from, to), toMs);
      })
      .map(([fromMs, toMs]) => {
        const dueMs = fromMs + Math.round(REACH_INTERVALS * (endMs - startMs));
        return { ...partOf(point, fromMs, toMs, scale), dueMs: toMs === endMs ? dueMs : undefined };
      });
  });
}

function findParts(spans: readonly Span[]): void {
  const byStart = spans.toSorted((a, b) => a.startMs - b.startMs);
  const times = new Set<number>();
  for (const { startMs, endMs } of spans)
    times
      .add(startMs)
      .add(endMs)
      .add(Math.max(startMs, endMs - BEFORE_MS));
  let open: Span[] = [];
  let [at, fromMs] = [0, -Infinity];
  for (const toMs of Float64Array.from(times).sort()) {
    const covered = coveredOf(open.filter(({ endMs }) => endMs - BEFORE_MS < toMs));
    for (const span of open) {
      if (covered.has(span)) continue;
      const last = span.parts.at(-1);
      if (last?.[1] === fromMs) last[1] = toMs;
      else span.parts.push([fromMs, toMs]);
    }
    open = open.filter(({ endMs }) => endMs > toMs);
    while (byStart[at]?.startMs === toMs) open.push(byStart[at++]!);
    fromMs = toMs;
  }
}

/** Several processes may stand behind each replica, so a delta covers only one of the other replica: the one with the nearest rate. */
function coveredOf(open: readonly Span[]): Set<Span> {
  const first = open.filter(({ isFirst, isLong }) => isFirst && !isLong);
  const second = open.filter(({ isFirst, isLong }) => !isFirst && !isLong);
  const isPlain = open.every(({ isLong, isRelayed }) => !isLong && !isRelayed);
  if (isPlain && second.length <= first.length) return new Set(second);
  const covered = new Set<Span>();
  const free = new Set(second);
  for (const span of first) {
    const twin = takeTwin(span, free);
    if (twin === undefined) free.add(span);
    else covered.add(twin);
  }
  for (const span of open.filter(({ isLong }) => isLong).sort(byEnd)) {
    if (takeTwin(span, free) === undefined) free.add(span);
    else covered.add(span);
  }
  return covered;
}

function byEnd(a: Span, b: Span): number {
  return a.endMs - b.endMs || Number(b.isFirst) - Number(a.isFirst);
}

function takeTwin(span: Span, free: Set<Span>): Span | undefined {
  const rateOf = ({ point, startMs, endMs }: Span): number => point.value / (endMs - startMs);
  let [twin, nearest]: [Span | undefined, number] = [undefined, Infinity];
  for (const other of free) {
    // Relayed deltas keep their times, so other times mean another process.
    const isApart = other.startMs !== span.startMs && other.endMs !== span.endMs;
    if (other.isFirst === span.isFirst || (isApart && span.isRelayed && other.isRelayed)) continue;
    const distance = Math.abs(rateOf(other) - rateOf(span));
    if (twin === undefined || distance < nearest) [twin, nearest] = [other, distance];
  }
  if (twin !== undefined) free.delete(twin);
  return twin;
}

/**
 * An SDK sends nothing while it is idle, so uncovered time need not be a hole. It is none if the replicas begin and end a burst together,
 * and agree on its total. `near` has the sorted spans that end within `NEAR_MS` of the time.
 */
function isSameBurst(span: Span, near: readonly Span[], timeMs: number): boolean {
  let burst: Span[] = [];
  let startMs = Infinity;
  for (const one of near.toReversed()) {
    const isContinued = (next: Span): boolean =>
      next.isFirst === one.isFirst && next.startMs === one.endMs;
    if (one.endMs <= startMs && !burst.some(isContinued)) {
      if (burst.includes(span)) break;
      burst = [];
    }
    burst.push(one);
    startMs = Math.min(startMs, one.startMs);
  }
  const nextEndMs = burst[0]!.endMs + span.endMs - span.startMs;
  if (startMs <= timeMs - NEAR_MS || nextEndMs > timeMs + NEAR_MS) return false;
  const { true: first = [], false: second = [] } = Object.groupBy(
    burst,
    ({ isFirst }): "true" | "false" => `${isFirst}`,
  );
  const meet = (a?: Span, b?: Span): boolean =>
    a !== undefined && b !== undefined && a.startMs < b.endMs && b.startMs < a.endMs;
  const totalOf = (all: readonly Span[]): number =>
    Math.fround(all.reduce((sum, { point }) => sum + point.value, 0));
  return (
    meet(first[0], second[0]) &&
    meet(first.at(-1), second.at(-1)) &&
    totalOf(first) === totalOf(second)
  );
}

function partOf(point: Point, startMs: number, endMs: number, scale: ScaleHistogram): Point {
  const [times, per] = [endMs - startMs, point.endMs - point.startMs!];
  return {
    ...point,
    startMs,
    endMs,
    value: (point.value * times) / per,
    histogram: point.histogram && scale(point.histogram, times, per),
    wholeMs: point.wholeMs ?? per,
  };
}
