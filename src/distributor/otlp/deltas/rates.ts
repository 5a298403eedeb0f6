/**
 * The current rate of a series to which several processes add deltas (docs/internals/decisions/0028-otlp-deltas.md). Points do not name
 * their process, so each counts until a later one continues it, or until its own length has passed again. Pure.
 */
import type { DataPoint } from "../../../wire/otlp/data-point.ts";
import type { MetricKind } from "../../../wire/otlp/request.ts";

export interface Rate {
  readonly startMs: number;
  readonly endMs: number;
  readonly perMs: number;
}

/** The SDKs' default interval, for a delta that does not say when it started. */
const DEFAULT_SPAN_MS = 60_000;
/** One sender's deltas may overlap by this much, as when it derives the start from its interval. */
const JITTER_MS = 1_000;
const RATES_MAX = 1_024;

export function spanMsOf(point: DataPoint): number {
  return hasStart(point) ? point.timeMs - point.startMs : DEFAULT_SPAN_MS;
}

/** What a rate counts: a sum's value, or a histogram's observations. */
export function amountOf(kind: MetricKind, { value = 0, distribution }: DataPoint): number {
  return kind === "sum" ? value : distribution.count;
}

/** Returns the rates that are current once this point has arrived. */
export function withPoint(rates: readonly Rate[], kind: MetricKind, point: DataPoint): Rate[] {
  const [endMs, spanMs] = [point.timeMs, spanMsOf(point)];
  const own = { startMs: endMs - spanMs, endMs, perMs: amountOf(kind, point) / spanMs };
  // Some senders give all their deltas one start.
  const earlier = rates.findIndex(
    (one) =>
      one.endMs === own.startMs || (one.startMs === own.startMs && one.endMs < endMs - JITTER_MS),
  );
  const all = rates.filter((_, at) => at !== earlier);
  if (!rates.some(({ startMs }) => startMs === endMs)) all.push(own);
  const newestMs = all.reduce((latestMs, one) => Math.max(latestMs, one.endMs), endMs);
  return all.filter((one) => newestMs - one.endMs < one.endMs - one.startMs).slice(-RATES_MAX);
}

/** Whether another process has exported since the point's start. */
export function overlaps(rates: readonly Rate[], point: DataPoint): boolean {
  const { startMs, timeMs } = point;
  return (
    hasStart(point) && rates.some(({ endMs }) => endMs > startMs + JITTER_MS && endMs < timeMs)
  );
}

function hasStart({ startMs, timeMs }: DataPoint): boolean {
  return startMs > 0 && startMs < timeMs;
}
