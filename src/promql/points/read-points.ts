/** Makes points of a group's stored samples: with their true times, and from one replica at a time. */
import type { TimeRange } from "../../base/time-range.ts";
import { OTLP_PART } from "../../model/hidden-labels.ts";
import { SHIFT_MS_MAX, unpackTimes } from "../../model/point-times.ts";
import { dedupMarginMs } from "../dedup/margin.ts";
import { comparePoints, endingIn, type Point } from "./point.ts";
import type { PointGroup, StoredPoints } from "./point-groups.ts";

/** Each method returns samples by ascending time, at least those in the range. */
export interface SampleSource {
  /** `member` is a series of the set. */
  values(member: number, range: TimeRange, isDelta: boolean): readonly Point[];
  starts(member: number, range: TimeRange): { times: Float64Array; values: Float64Array };
  /** `series` is one of the reader, whose replicas are merged. */
  ordinary(series: number, range: TimeRange): readonly Point[];
}

/** Each list is sorted. */
export interface GroupPoints {
  readonly deltas: readonly Point[];
  readonly shared: readonly Point[];
  /** These are the samples of the series that were stored with their start as a label. */
  readonly started: readonly Point[];
  readonly plain: readonly Point[];
}

const NEAR_MS = dedupMarginMs({ resolutionMaxMs: 0 });

export function readGroup(group: PointGroup, source: SampleSource, range: TimeRange): GroupPoints {
  const shared = readReplicas(group.shared, source, range);
  const ordinary = (series: number): Point[] => within(source.ordinary(series, range), range);
  // An export that was retried across the upgrade is stored in both forms.
  const known = new Set(group.started.length === 0 ? [] : shared.map(timesKey));
  const started = group.started
    .flatMap(({ series, startMs }) => ordinary(series).map((point) => ({ ...point, startMs })))
    .filter((point) => !known.has(timesKey(point)));
  return {
    deltas: readReplicas(group.deltas, source, range),
    shared,
    started: started.sort(comparePoints),
    plain: group.plain === undefined ? [] : ordinary(group.plain),
  };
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
  const marginMs = replicas.length > 1 ? NEAR_MS : 0;
  const stored = {
    minTimeMs: range.minTimeMs - marginMs - SHIFT_MS_MAX,
    maxTimeMs: range.maxTimeMs + marginMs,
  };
  let taken: Point[] = [];
  for (const replica of replicas) {
    const points = readStored(replica, source, stored);
    // A hole in the first replica is filled soon enough that an instant selector always finds a value.
    const nearMs = replica.part === OTLP_PART.deltaStarts ? NEAR_MS : NEAR_MS / 2;
    taken = taken.length === 0 ? points : withHolesFilled(taken, points, nearMs);
  }
  return within(taken, range);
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

/**
 * Replicas either relay the same points or measure the same thing at other times. So a point of `next` is left out if `taken` has it too,
 * or has a point of its own that covers some of the same time.
 */
function withHolesFilled(taken: readonly Point[], next: readonly Point[], nearMs: number): Point[] {
  // Of several points with the same times, the value says which one a replica lacks.
  const [mine, theirs] = [without(taken, next, valueKey), without(next, taken, valueKey)];
  const own = without(mine, theirs, timesKey);
  const added = without(theirs, mine, timesKey).filter(({ startMs = -Infinity, endMs }) => {
    const { from, to } = endingIn(own, Math.max(startMs, endMs - nearMs), endMs + nearMs / 2);
    for (let i = from; i < to; i++) if ((own[i]!.startMs ?? -Infinity) < endMs) return false;
    return true;
  });
  return [...taken, ...added].sort(comparePoints);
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
