/** Decides from stored points whether another `instance` was the process of an export (docs/internals/decisions/0033-otlp-identity.md). */
import { START_AGE_MAX_MS } from "../../kernel/layout/intake-control.ts";
import type { Labels } from "../../model/labels.ts";
import type { OtherName } from "./other-names.ts";
import type { ListedSeries } from "./series.ts";
import type { StoredPoint, StoredPoints } from "./stored-points.ts";

/** It is a series of the export, with the labels that it has after relabelling. */
export interface Stream extends Omit<ListedSeries, "labels"> {
  readonly labels: Labels;
}

export interface Process {
  readonly instance: string;
  /** It is the earliest start of its totals, or 0. */
  readonly startMs: number;
  readonly isFromSdk: boolean;
  readonly streams: readonly Stream[];
}

/** It has what one stream has stored under the process's name and under the other one. */
export interface History {
  readonly stream: Stream;
  readonly name: OtherName;
  /** The other name also has points of another process. */
  readonly hasOtherWriters: boolean;
  readonly own: readonly StoredPoint[];
  readonly other: readonly StoredPoint[];
}

export interface Predecessor {
  readonly name: OtherName;
  /** Some of its series have no stale marker yet. */
  readonly isOpen: boolean;
  /** A stored start shows it. Otherwise nothing speaks against it. */
  readonly isProven: boolean;
  /** It has gone on after two stale markers, so ending it again would only make another gap. */
  readonly keepsReturning: boolean;
  /** Its `target_info` may go on. */
  readonly hasOtherWriters: boolean;
  /** It is the end of its last point. */
  readonly lastMs: number;
}

/** After this long, a series is beyond the default lookback, and its process is too old for a zero. */
export const RECENT_MS = START_AGE_MAX_MS;

export function isLive({ value }: StoredPoint): boolean {
  return value !== "stale";
}

export function isShown(point: StoredPoint): boolean {
  return isLive(point) && !point.isWithdrawn;
}

/** Leaves out the points that are known to be another process's. */
export function historyOf(
  stored: StoredPoints,
  process: Process,
  stream: Stream,
  name: OtherName,
): History {
  const startedMs = stream.kind === "total" ? stream.startMs : process.startMs;
  // Scripts and Collectors give new starts to totals that go on.
  const sinceMs = process.isFromSdk ? startedMs : 0;
  // A gauge with delta temporality starts where its previous point has ended.
  const isOfWriter = ({ startMs, endMs }: StoredPoint): boolean =>
    startMs === undefined
      ? endMs > sinceMs
      : startMs === stream.startMs || (stream.kind === "gauge" && endMs === stream.startMs);
  const all = stored.of(stream.labels, name.instance, name.ignored);
  const other = all.filter(isOfWriter);
  return {
    stream,
    name,
    hasOtherWriters:
      stream.kind === "total" && all.some((one) => one.startMs !== undefined && !isOfWriter(one)),
    own: stored.of(stream.labels, process.instance).filter(isOfWriter),
    other,
  };
}

/** Returns undefined if the name has no recent point of the process. */
export function predecessorOf(
  stored: StoredPoints,
  process: Process,
  name: OtherName,
): Predecessor | undefined {
  let [isOpen, isProven, isRefuted, keepsReturning] = [false, false, false, false];
  let [lastMs, hasOtherWriters] = [-Infinity, false];
  for (const stream of process.streams) {
    const history = historyOf(stored, process, stream, name);
    const { other } = history;
    hasOtherWriters ||= history.hasOtherWriters;
    const last = other.findLast(isLive);
    if (last === undefined || last.endMs < stream.timeMs - RECENT_MS) continue;
    lastMs = Math.max(lastMs, last.endMs);
    isOpen ||= last === other.at(-1);
    // Release 0.5.0 stored running totals of deltas, which say nothing about the export's values.
    if (stream.kind === "delta") continue;
    isProven ||= stream.kind === "total" && last.startMs !== undefined;
    isRefuted ||= areBothAlive(history, last) || !isOneSequence(history);
    keepsReturning ||= other.filter((one) => !isLive(one) && one.endMs < last.endMs).length > 1;
  }
  if (lastMs === -Infinity || (isRefuted && !isProven)) return undefined;
  return { name, isOpen, isProven, keepsReturning, hasOtherWriters, lastMs };
}

/** Returns the points after the last stale marker. */
export function lastRun(points: readonly StoredPoint[]): StoredPoint[] {
  return points.slice(points.findLastIndex((one) => !isLive(one)) + 1);
}

function areBothAlive({ stream, name, own, other }: History, last: StoredPoint): boolean {
  if (!name.hasSameAttributes)
    return last.endMs >= Math.min(lastRun(own)[0]?.endMs ?? Infinity, stream.timeMs);
  // Release 0.5.0 does not end the series that it replaces after a rollback.
  const firstMs = lastRun(other)[0]?.endMs ?? Infinity;
  return own.some((one) => isLive(one) && firstMs < one.endMs && one.endMs <= last.endMs);
}

/** One process's total never falls. */
function isOneSequence({ stream, own, other }: History): boolean {
  if (stream.kind !== "total") return true;
  const all = [...own, ...other].flatMap(({ endMs, value }) =>
    value === "stale" ? [] : { endMs, value: typeof value === "number" ? value : value.count },
  );
  all.push({ endMs: stream.timeMs, value: stream.value });
  all.sort((a, b) => a.endMs - b.endMs);
  return all.every(({ endMs, value }, at) => {
    const before = all[at - 1];
    return before?.endMs === endMs ? before.value === value : !(value < (before?.value ?? value));
  });
}
