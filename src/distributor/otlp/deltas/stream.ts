/** Turns the delta points of one stream into cumulative samples (docs/internals/decisions/0028-otlp-deltas.md). Pure. */
import { pushAll } from "../../../base/arrays.ts";
import type { DataPoint } from "../../../wire/otlp/data-point.ts";
import type { MetricKind } from "../../../wire/otlp/request.ts";
import { amountOf, overlaps, type Rate, spanMsOf, withPoint } from "./rates.ts";
import {
  add,
  bucketCount,
  haveSameBounds,
  shareOf,
  sumTotal,
  type Total,
  zeroFor,
} from "./totals.ts";

export interface DeltaPoint {
  readonly point: DataPoint;
  /** Equal for a point and its retry. */
  readonly fingerprint: number;
}

/** What one request has for one series, or for the series of one classic histogram. */
export interface DeltaStream {
  readonly family: { readonly kind: MetricKind; readonly isCounter: boolean };
  readonly points: readonly DeltaPoint[];
}

export interface Sample {
  readonly timeMs: number;
  readonly total: Total;
  readonly isStale?: boolean;
  /** A zero, from which the following samples count. */
  readonly isStart?: boolean;
  /** It is the last of this many samples, 1 ms apart, that repeat the total before a delta. */
  readonly repeats?: number;
  /** It lies 1 ms before a delta whose rate the previous sample would not give to `irate`. */
  readonly isEstimate?: boolean;
}

/** The last sample that the ingesters have. The value of a native histogram is NaN. */
export interface StoredSample {
  readonly timeMs: number;
  readonly value: number;
}

export interface StreamState {
  readonly kind: MetricKind;
  /** Undefined: the next point starts from zero. */
  readonly total: Total | undefined;
  /** Of the newest sample. */
  readonly lastMs: number;
  /** The stored sample's time as last read, then the ends of the pushes since. Any other later sample is another owner's. */
  readonly ownMs: readonly number[];
  /** The time of the stored sample from which this state took over. */
  readonly resumedMs: number;
  /** Whether a point up to this time was counted is no longer known. */
  readonly forgottenMs: number;
  /** The latest points counted, in the order of arrival. */
  readonly fingerprints: readonly number[];
  readonly timesMs: readonly number[];
  readonly rates: readonly Rate[];
  /** Samples that may not be stored. They go with the stream's next request, unchanged. */
  readonly unconfirmed: readonly Sample[];
  /** The last push had no quorum, so a sample that is found in storage may have only one copy. */
  readonly hasFailed: boolean;
}

export interface Step {
  /** As it is until the samples are known to be stored. */
  readonly state: StreamState;
  readonly samples: readonly Sample[];
  /** Points that are too old to tell whether they were counted. */
  readonly undecidable: number;
  /** A point has the time of the sample from which the state took over: probably its retry. */
  readonly isRepeated: boolean;
}

/** How far before a stream's points its last stored sample is looked for. */
export const LOOK_BACK_MS = 3_600_000;
/** The Collector retries for 5 minutes. A series with many senders gets many points in that time. */
const REMEMBERED_MS = 10 * 60_000;
const REMEMBERED_POINTS_MIN = 64;
const REMEMBERED_POINTS_MAX = 1_024;
const REMEMBERED_PUSHES_MAX = 64;
/** More than the SDKs' default interval of a minute. */
const PAUSE_MS = 90_000;
/** With a shorter interval, a pause shows in a delta that starts this long after the previous one. */
const UNCOVERED_MS = 15_000;
/**
 * After a pause the old total is repeated before the delta. `increase` needs one such sample, but it extrapolates by the mean
 * distance between samples: with one it doubles a lone delta, and with 20 it adds 5 %. They are 1 ms apart, so a window has all or none.
 */
const REPEATS = 20;
/** Before each delta of several processes. Without them, its estimate would make `rate` stop short of the window's ends. */
const SHARED_REPEATS = 3;
/** A window that starts within this time before the delta misses it. */
const REPEATS_LEAD_MS = 3_000;
/** An estimate's share is a multiple of one over this, so that the fractions in a histogram's buckets add up exactly. */
const SHARE_STEPS = 2 ** 26;

export function advance(
  before: StreamState | undefined,
  stored: StoredSample | undefined,
  stream: DeltaStream,
): Step {
  const { kind, isCounter } = stream.family;
  const points = stream.points.toSorted((a, b) => a.point.timeMs - b.point.timeMs);
  const state = resume(before, stored, stream.family, points[0]?.point.timeMs ?? 0);
  const samples = [...state.unconfirmed];
  const [fingerprints, timesMs] = [[...state.fingerprints], [...state.timesMs]];
  const counted = new Set(fingerprints);
  // This may be the retry of a failed push that left only one copy of the stored sample.
  const isRepeated = points.some(({ point }) => point.timeMs === state.resumedMs);
  let { total, lastMs, rates } = state;
  let undecidable = 0;
  if (isRepeated && lastMs === state.resumedMs && total !== undefined) {
    samples.push({ timeMs: lastMs, total });
  }
  const known = timesMs.length;
  const fresh: DataPoint[] = [];
  for (const { point, fingerprint } of points) {
    if (counted.has(fingerprint)) continue;
    if (point.timeMs <= state.forgottenMs) {
      undecidable++;
      continue;
    }
    counted.add(fingerprint);
    fingerprints.push(fingerprint);
    timesMs.push(point.timeMs);
    fresh.push(point);
  }
  for (const [first, point] of mergedByTime(kind, fresh)) {
    const { timeMs } = point;
    if (point.isStale) {
      if (timeMs <= lastMs) continue;
      lastMs = timeMs;
      samples.push({ timeMs, total: total ?? zeroFor(point), isStale: true });
      continue;
    }
    const base = total !== undefined && haveSameBounds(total, point) ? total : zeroFor(point);
    if (isCounter) {
      rates = withPoint(rates, kind, point);
      const earlierMs = (timesMs[known + first - 1] ?? 0) - (timesMs[known + first - 2] ?? 0);
      const series = { kind, base, isStart: base !== total, lastMs, rates };
      const before = followsPause(point, lastMs, earlierMs)
        ? afterPause(series, point)
        : withoutPause(series, point);
      if (before === undefined) continue;
      pushAll(samples, before);
      lastMs = before.at(-1)?.timeMs ?? lastMs;
    }
    total = add(kind, base, point);
    // Stored totals cannot be changed, so a late delta counts just after them.
    lastMs = Math.max(timeMs, lastMs + 1);
    samples.push({ timeMs: lastMs, total });
  }
  let dropped = Math.max(0, timesMs.length - REMEMBERED_POINTS_MAX);
  const droppedMax = timesMs.length - REMEMBERED_POINTS_MIN;
  while (dropped < droppedMax && (timesMs[dropped] as number) < lastMs - REMEMBERED_MS) dropped++;
  const readMs = Math.max(state.ownMs[0] as number, stored?.timeMs ?? -Infinity);
  const pushedMs = [...new Set([...state.ownMs, lastMs])].filter((timeMs) => timeMs > readMs);
  const next: StreamState = {
    ...state,
    total,
    lastMs,
    rates,
    ownMs: [readMs, ...pushedMs.slice(-REMEMBERED_PUSHES_MAX)],
    forgottenMs: timesMs.slice(0, dropped).reduce((a, b) => Math.max(a, b), state.forgottenMs),
    fingerprints: fingerprints.slice(dropped),
    timesMs: timesMs.slice(dropped),
    unconfirmed: endsOfRuns(samples),
  };
  return { state: next, samples, undecidable, isRepeated };
}

/** A sender may start each delta at its first event, so a late start is no pause if the deltas keep their earlier distance. */
function followsPause({ startMs, timeMs }: DataPoint, lastMs: number, earlierMs: number): boolean {
  const gapMs = timeMs - lastMs;
  const startsLate = startMs <= timeMs && startMs - lastMs > Math.max(UNCOVERED_MS, gapMs / 2);
  return gapMs > PAUSE_MS || (startsLate && Math.abs(gapMs - earlierMs) > gapMs / 20);
}

/** A counter just before a delta is added to `base`. */
interface Series extends Pick<StreamState, "kind" | "lastMs" | "rates"> {
  readonly base: Total;
  readonly isStart: boolean;
}

/** Returns the samples that precede a delta that ends a pause. */
function afterPause(series: Series, point: DataPoint): Sample[] {
  const timeMs = Math.max(REPEATS, point.timeMs - REPEATS_LEAD_MS);
  const repeated = { timeMs, total: series.base, isStart: series.isStart, repeats: REPEATS };
  const spanMs = spanMsOf(point);
  if (spanMs <= REPEATS_LEAD_MS || timeMs >= point.timeMs - 1) return [repeated];
  return [repeated, estimate(series, point, point.timeMs - 1, 1 / spanMs)];
}

/** Returns the samples that precede any other delta. Undefined: the delta is empty, and its sample would hide other processes' rates. */
function withoutPause(series: Series, point: DataPoint): Sample[] | undefined {
  const { kind, base, isStart, lastMs, rates } = series;
  const { timeMs } = point;
  const samples: Sample[] = isStart ? [{ timeMs: lastMs + 1, total: base, isStart }] : [];
  const isShared = timeMs <= lastMs || overlaps(rates, point);
  const perMs = isShared ? rates.reduce((sum, one) => sum + one.perMs, 0) : 0;
  if (perMs === 0) return samples;
  const amount = amountOf(kind, point);
  if (amount === 0 && !point.value && !isStart) return undefined;
  if (!isStart && lastMs < timeMs - 1 - SHARED_REPEATS)
    samples.push({ timeMs: timeMs - 2, total: base, repeats: SHARED_REPEATS });
  const atMs = Math.max(timeMs - 1, (samples[0]?.timeMs ?? lastMs) + 1);
  return [...samples, estimate(series, point, atMs, Math.min(1, perMs / amount))];
}

/** The total without the share of the delta that falls into its last millisecond. */
function estimate({ kind, base }: Series, point: DataPoint, timeMs: number, share: number): Sample {
  const before = shareOf(point, 1 - Math.ceil(SHARE_STEPS * share) / SHARE_STEPS);
  return { timeMs, total: add(kind, base, before), isEstimate: true };
}

/** Adds up the points of one time, as after a processor has removed an attribute. Each result has the index of its first point. */
function mergedByTime(kind: MetricKind, points: readonly DataPoint[]): [number, DataPoint][] {
  const merged: [number, DataPoint][] = [];
  for (const [at, point] of points.entries()) {
    const last = merged.at(-1);
    const other = last?.[1];
    if (
      last &&
      other?.timeMs === point.timeMs &&
      !other.isStale &&
      !point.isStale &&
      haveSameBounds(other, point)
    ) {
      const total = add(kind, add(kind, zeroFor(other), other), point);
      last[1] = { ...point, ...total, startMs: Math.min(other.startMs, point.startMs) };
    } else merged.push([at, point]);
  }
  return merged;
}

/** `before` holds only if nobody else has written the series since. */
function resume(
  before: StreamState | undefined,
  stored: StoredSample | undefined,
  { kind, isCounter }: DeltaStream["family"],
  firstMs: number,
): StreamState {
  const storedMs = stored?.timeMs ?? -Infinity;
  if (before !== undefined && (stored === undefined || isOwn(before, stored))) {
    // Another writer's samples may have left the ingesters' memory. A reset is right either way.
    const isUnsure = isCounter && stored === undefined && firstMs - before.lastMs > LOOK_BACK_MS;
    return {
      ...before,
      kind,
      total: isUnsure || kind !== before.kind ? undefined : before.total,
      unconfirmed: before.unconfirmed.filter(
        ({ timeMs }) => kind === before.kind && (before.hasFailed || timeMs > storedMs),
      ),
    };
  }
  const value = stored?.value ?? Number.NaN;
  return {
    kind,
    total: kind === "sum" && Number.isFinite(value) ? sumTotal(value) : undefined,
    lastMs: storedMs,
    ownMs: [storedMs],
    resumedMs: storedMs,
    forgottenMs: storedMs,
    fingerprints: [],
    timesMs: [],
    rates: [],
    unconfirmed: [],
    hasFailed: false,
  };
}

/** After a failed push `lastMs` is ahead of storage, so another owner's sample can be older than it. */
function isOwn(
  { kind, ownMs, unconfirmed }: StreamState,
  { timeMs, value }: StoredSample,
): boolean {
  const sent = unconfirmed.find((sample) => sample.timeMs === timeMs);
  if (sent === undefined) return timeMs <= (ownMs[0] as number) || ownMs.includes(timeMs);
  return kind !== "sum" || sent.isStale === true || sent.total.value === value;
}

/** A total includes those before it, so only the first and last sample since each reset are needed. */
function endsOfRuns(samples: readonly Sample[]): Sample[] {
  return samples.filter((sample, at) => {
    const next = samples[at + 1];
    if (at === 0 || next === undefined || sample.isStart === true) return true;
    if (sample.isEstimate === true) return at === samples.length - 2;
    return next.isStart === true || (next.isStale === true && sample.isStale !== true);
  });
}

/** An estimate, with the stream's key and its place in the cache. */
export function sizeBytesOf({ total, timesMs, ownMs, rates, unconfirmed }: StreamState): number {
  const totalBytes = (one: Total | undefined): number => {
    const buckets = one === undefined ? 0 : bucketCount(one);
    return 100 + (buckets === 0 ? 0 : 300 + 8 * buckets);
  };
  const ownBytes =
    500 + 16 * timesMs.length + 8 * ownMs.length + 80 * rates.length + totalBytes(total);
  return unconfirmed.reduce((sum, sample) => sum + totalBytes(sample.total), ownBytes);
}
