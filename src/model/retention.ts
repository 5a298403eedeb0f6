/** How long the compactor keeps a tenant's samples. */
import { maxOf } from "../base/arrays.ts";
import type { Limits, LimitsSource } from "./limits.ts";

export type RetentionLimits = Pick<
  Limits,
  | "compactorBlocksRetentionPeriodMs"
  | "compactorRetentionRawMs"
  | "compactorRetention5mMs"
  | "compactorRetention1hMs"
  | "compactorDownsamplingEnabled"
  | "compactorSeriesRetention"
>;

/** After this the compactor keeps nothing of a block, of any series and at any resolution. */
export function longestRetentionMs(limits: RetentionLimits): number {
  const longest = (periodsMs: number[]): number => maxOf(periodsMs.map((ms) => ms || Infinity));
  const ofSeries = limits.compactorSeriesRetention.map(({ periodMs }) => periodMs);
  // Without downsampling, raw blocks wait only for a coarser copy whose period is set.
  const ofCopies = [limits.compactorRetention5mMs, limits.compactorRetention1hMs].filter(
    (periodMs) => periodMs > 0 || limits.compactorDownsamplingEnabled,
  );
  return Math.min(
    longest([limits.compactorBlocksRetentionPeriodMs, ...ofSeries]),
    longest([limits.compactorRetentionRawMs, ...ofCopies]),
  );
}

/** Older samples of the tenant are not missed, because they would be gone anyway. */
export function keptSinceMs(limits: LimitsSource, tenant: string, nowMs: number): number {
  if (limits.pauseReason !== undefined) return -Infinity;
  return nowMs - longestRetentionMs(limits.forTenant(tenant));
}
