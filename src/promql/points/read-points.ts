/** Makes points of a group's stored samples: with their true times, and with those that several replicas have only once. */
import type { TimeRange } from "../../base/time-range.ts";
import { OTLP_PART } from "../../model/hidden-labels.ts";
import { SHIFT_MS_MAX, unpackTimes } from "../../model/point-times.ts";
import { comparePoints, endingIn, type Point } from "./point.ts";
import type { PointGroup, StoredPoints } from "./point-groups.ts";
import {
  BEFORE_MS,
  coveringOnce,
  NEAR_MS,
  type OwnPoints,
  type ScaleHistogram,
} from "./replica-deltas.ts";

/** Each method that reads returns samples by ascending time, at least those in the range. */
export interface SampleSource {
  /** `member` is a series of the set. */
  values(member: number, range: TimeRange, isDelta: boolean): readonly Point[];
  starts(member: number, range: TimeRange): { times: Float64Array; values: Float64Array };
  /** `series` is one of the reader, whose replicas are merged. */
  ordinary(series: number, range: TimeRange): readonly Point[];
  readonly scaled: ScaleHistogram;
}

/** Each list is sorted. */
export interface GroupPoints {
  readonly deltas: readonly Point[];
  readonly shared: readonly Point[];
  /** These are the samples of the series that were stored with their start as a label. */
  readonly started: readonly Point[];
  readonly plain: readonly Point[];
}

export function readGroup(
  group: PointGroup,
  source: SampleSource,
  range: TimeRange,
  isForRate = false,
): GroupPoints {
  const deltas = readReplicas(group.deltas, source, range);
  const shared = within(readReplicas(group.shared, source, range), range);
  const ordinary = (series: number): Point[] => within(source.ordinary(series, range), range);
  // An export that was retried across the upgrade is stored in both forms.
  const known = new Set(group.started.length === 0 ? [] : shared.map(timesKey));
  const started = group.started
    .flatMap(({ series, startMs }) => ordinary(series).map((point) => ({ ...point, startMs })))
    .filter((point) => !known.has(timesKey(point)));
  return {
    deltas: within(isForRate || group.deltas.length < 2 ? deltas : whenDue(deltas), range),
    shared,
    started: started.sort(comparePoints),
    plain: group.plain === undefined ? [] : ordinary(group.plain),
  };
}

/** While both replicas work, the second is ahead for a part of each interval. What it adds then is no sample of its own. */
function whenDue(deltas: readonly Point[]): Point[] {
  return deltas
    .map((point) => (point.dueMs === undefined ? point : { ...point, endMs: point.dueMs }))
    .sort(comparePoints);
}

function within(points: readonly Point[], { minTimeMs, maxTimeMs }: TimeRange): Point[] {
  const { from, to } = endingIn(points, minTimeMs - 1, maxTimeMs);
  return points.slice(from, to);
}

function timesKey({ startMs, endMs }: Point): string {
  return `${startMs} ${endMs}`;
}

function readReplicas(
  replicas: readonly StoredPoints[],
  source: SampleSource,
  range: TimeRange,
): Point[] {
  const hasSeveral = replicas.length > 1;
  const stored = {
    minTimeMs: range.minTimeMs - (hasSeveral ? BEFORE_MS : 0) - SHIFT_MS_MAX,
    maxTimeMs: range.maxTimeMs + (hasSeveral ? NEAR_MS : 0),
  };
  let taken: Point[] = [];
  for (const [i, replica] of replicas.entries()) {
    const points = readStored(replica, source, stored);
    if (!hasSeveral) taken = points;
    else if (replica.part === OTLP_PART.deltaStarts) taken = withDeltas(taken, points, source);
    else taken = withShared(taken, points, 1n << BigInt(i));
  }
  return taken;
}

export function readStored(stored: StoredPoints, source: SampleSource, range: TimeRange): Point[] {
  const starts = stored.starts === undefined ? undefined : source.starts(stored.starts, range);
  const points: Point[] = [];
  let at = 0;
  for (const sample of source.values(stored.values, range, stored.part === OTLP_PART.deltaStarts)) {
    while (starts !== undefined && starts.times[at]! < sample.endMs) at++;
    const packed = starts?.times[at] === sample.endMs ? starts.values[at]! : Number.NaN;
    if (!(packed >= 0)) {
      points.push(sample);
      continue;
    }
    const { startMs, endMs, isFromZero = false } = unpackTimes(stored.part, sample.endMs, packed);
    points.push({ ...sample, startMs, endMs, isFromZero });
  }
  return points.sort(comparePoints);
}

/** Replicas either relay the same points or measure the same thing at their own times. This finds the points that only one of them has. */
function ownPoints(first: readonly Point[], second: readonly Point[]): OwnPoints {
  // Of several points with the same times, the value says which one a replica lacks.
  const [mine, theirs] = [without(first, second, valueKey), without(second, first, valueKey)];
  return { first: without(mine, theirs, timesKey), second: without(theirs, mine, timesKey) };
}

function withDeltas(taken: Point[], next: Point[], source: SampleSource): Point[] {
  if (taken.length === 0) return next;
  const { first, second } = ownPoints(taken, next);
  const spans = new Set([...withKnownTime(taken), ...withKnownTime(next)]);
  const hasSpan = (point: Point): boolean => spans.has(point);
  const isOwn = new Set(first);
  const common = taken.filter((point) => !isOwn.has(point));
  const own = { first: first.filter(hasSpan), second: second.filter(hasSpan) };
  return [
    ...common,
    ...coveringOnce(own, common, source.scaled),
    ...first.filter((point) => !hasSpan(point)),
    ...second.filter((point) => !hasSpan(point) && isAlone(point, first, NEAR_MS)),
  ].sort(comparePoints);
}

/** Some senders give no start, or the same one each time. */
function withKnownTime(deltas: readonly Point[]): Point[] {
  const endsByStart = new Map<number, number[]>();
  return deltas.filter(({ startMs, endMs, isStale }) => {
    if (startMs === undefined || startMs >= endMs || isStale) return false;
    const ends = endsByStart.getOrInsertComputed(startMs, () => []);
    if (ends.at(-1) !== endMs) ends.push(endMs);
    return !(endMs - ends.at(-2)! <= NEAR_MS);
  });
}

/** The points with a start all stay, because only their writers say which stand for each other (writers.ts). */
function withShared(taken: readonly Point[], next: readonly Point[], replica: bigint): Point[] {
  const { first, second } = ownPoints(taken, next);
  const isOwn = new Set(first);
  const marked = (point: Point): Point =>
    point.startMs === undefined ? point : { ...point, replicas: (point.replicas ?? 0n) | replica };
  // A hole in the first replica is filled soon enough that an instant selector always finds a value.
  const added = second.filter(
    (point) => point.startMs !== undefined || isAlone(point, first, NEAR_MS / 2),
  );
  return [
    ...taken.map((point) => (isOwn.has(point) ? point : marked(point))),
    ...added.map(marked),
  ].sort(comparePoints);
}

/** A point that does not say which time it covers counts only if the other replica has none of its own nearby. */
function isAlone({ endMs }: Point, others: readonly Point[], nearMs: number): boolean {
  const { from, to } = endingIn(others, endMs - nearMs, endMs + nearMs / 2);
  return from === to;
}

function valueKey(point: Point): string {
  return `${timesKey(point)} ${point.value}`;
}

/** Each of `others` removes one point with its key. */
function without(
  points: readonly Point[],
  others: readonly Point[],
  keyOf: (point: Point) => string,
): Point[] {
  const counts = new Map<string, number>();
  for (const key of others.map(keyOf)) counts.set(key, (counts.get(key) ?? 0) + 1);
  return points.filter((point) => {
    const key = keyOf(point);
    const count = counts.get(key) ?? 0;
    if (count > 0) counts.set(key, count - 1);
    return count === 0;
  });
}
