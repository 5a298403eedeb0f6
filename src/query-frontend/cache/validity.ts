/** Decides whether a cached result is still valid. */
import type { TimeRange } from "../../base/time-range.ts";
import type { Limits } from "../../model/limits.ts";
import { HOUR_MS } from "../../storage/late-samples.ts";
import { CLOCK_MARGIN_MS, type InvalidationState, NEVER_VALID } from "./invalidation-state.ts";

export interface Validation {
  /** When the result was evaluated or last validated. */
  readonly checkedAtMs: number;
  /** InvalidationState.blocksMark at that time. */
  readonly blocks: string;
}

/** What a result was computed from. */
export interface ReadScope {
  /** When the samples lie that it was made of. */
  readonly reads: TimeRange;
  /** The maximum delay of a sample. */
  readonly lateMaxMs: number;
}

/** Older results outlast an ingester's restart, because it reports the hours that it holds. */
export const LATE_MAX_MS = 24 * HOUR_MS;

/** Results this recent have a short TTL. Not the whole window, or every tenant would recompute hours for a backlog that few have. */
export function provisionalMs({ outOfOrderTimeWindowMs }: Limits): number {
  return Math.min(HOUR_MS / 2, outOfOrderTimeWindowMs);
}

/** Ignores known late samples: see `changedFromMs`. */
export function isValid(
  { checkedAtMs, blocks }: Validation,
  { reads, lateMaxMs: lateMs }: ReadScope,
  state: InvalidationState,
): boolean {
  if (blocks === NEVER_VALID || blocks !== state.blocksMark(reads)) return false;
  const { knownSinceMs, isIncomplete } = state.late;
  if (!isSince(checkedAtMs, knownSinceMs)) return true;
  // Earlier late samples were forgotten. Very late ones show in the hours that their ingester held at its start.
  return isIncomplete !== true && isSettled(checkedAtMs, reads, lateMs);
}

/** The first hour read that has received late samples since validation, if any. */
export function changedFromMs(
  { checkedAtMs }: Validation,
  reads: TimeRange,
  state: InvalidationState,
): number | undefined {
  return state.late.hours.find(
    ({ startMs, changedAtMs }) =>
      isSince(checkedAtMs, changedAtMs) &&
      startMs <= reads.maxTimeMs &&
      startMs + HOUR_MS > reads.minTimeMs,
  )?.startMs;
}

/** Whether the range was already too old for late samples at validation. */
export function isSettled(checkedAtMs: number, { maxTimeMs }: TimeRange, lateMs: number): boolean {
  return maxTimeMs <= checkedAtMs - lateMs;
}

function isSince(checkedAtMs: number, changedAtMs: number): boolean {
  return changedAtMs + CLOCK_MARGIN_MS >= checkedAtMs;
}
