/** Whether an answer that was kept is what a querier would answer now. Pure functions. */
import type { Limits } from "../../model/limits.ts";
import { HOUR_MS } from "../../storage/late-samples.ts";
import type { TimeRange } from "./cacheable.ts";
import type { InvalidationState } from "./invalidation-state.ts";

/** Clocks of members differ by less, and after less time everybody knows of a deletion. */
const MARGIN_MS = 60_000;

export interface Validation {
  /** When it was calculated, or known to be still right. */
  readonly checkedAtMs: number;
  /** What StoredHistory.blocksMark said then. */
  readonly blocks: string;
}

/** Of an answer, or of a part of it. */
export interface ReadScope {
  /** When the samples lie that it was made of. */
  readonly reads: TimeRange;
  readonly resolutionMaxMs: number;
  /** No sample comes later than this. */
  readonly lateMaxMs: number;
}

/** Whoever sends samples that are older has had no connection for a day, or the tenant allows for it. */
export function lateMaxMs({ outOfOrderTimeWindowMs }: Limits): number {
  return Math.max(24 * HOUR_MS, outOfOrderTimeWindowMs);
}

/** But for samples that came late: `changedFromMs` knows of these. */
export function isValid(
  { checkedAtMs, blocks }: Validation,
  { reads, resolutionMaxMs, lateMaxMs: lateMs }: ReadScope,
  state: InvalidationState,
): boolean {
  if (state.deletedAtMs > 0 && isSince(checkedAtMs, state.deletedAtMs)) return false;
  if (state.blocksMark(reads, resolutionMaxMs) !== blocks) return false;
  // What came late in the life of an ingester that has ended, nobody knows.
  return !isSince(checkedAtMs, state.late.knownSinceMs) || isSettled(checkedAtMs, reads, lateMs);
}

/** The first time, of those that were read, from which on late samples may have come since; undefined: there is none. */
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

/** It was checked so late that nothing more can have come, whether or not somebody remembers. */
export function isSettled(checkedAtMs: number, { maxTimeMs }: TimeRange, lateMs: number): boolean {
  return maxTimeMs <= checkedAtMs - lateMs;
}

function isSince(checkedAtMs: number, changedAtMs: number): boolean {
  return changedAtMs + MARGIN_MS >= checkedAtMs;
}
