import { maxOf, minOf } from "../base/arrays.ts";
/**
 * Samples that came when answers about their time could be kept already. Whoever keeps answers asks for these first, and so never gives one
 * that a late sample has made wrong.
 */
export interface LateSamples {
  /** What came before this is not known. */
  readonly knownSinceMs: number;
  /** What is not known may be of any age: hours were forgotten, or ingesters have lost samples. */
  readonly isIncomplete?: true | undefined;
  /** In the order of time, apart from each other. */
  readonly hours: readonly LateHour[];
  /** No later sample gets an earlier `changedAtMs`. Absent if there are no ingesters. */
  readonly nowMs?: number | undefined;
}

/** An hour of samples' time, from a multiple of HOUR_MS on. */
export interface LateHour {
  readonly startMs: number;
  /** When the last of them came. */
  readonly changedAtMs: number;
}

export const HOUR_MS = 3_600_000;

/** Of several holders of the same samples. Nothing is known since before the last of them began to note it. */
export function mergeLateSamples(all: readonly LateSamples[]): LateSamples {
  const changes = new Map<number, number>();
  for (const { startMs, changedAtMs } of all.flatMap(({ hours }) => hours)) {
    changes.set(startMs, Math.max(changedAtMs, changes.get(startMs) ?? changedAtMs));
  }
  const timesMs = all.flatMap(({ nowMs }) => nowMs ?? []);
  return {
    knownSinceMs: Math.max(Number.NEGATIVE_INFINITY, maxOf(all.map((one) => one.knownSinceMs))),
    hours: lateHours(changes),
    ...(all.some(({ isIncomplete }) => isIncomplete) && { isIncomplete: true }),
    ...(timesMs.length > 0 && { nowMs: minOf(timesMs) }),
  };
}

/** `changes`: when, by the start of the hour. */
export function lateHours(changes: ReadonlyMap<number, number>): LateHour[] {
  return [...changes]
    .map(([startMs, changedAtMs]) => ({ startMs, changedAtMs }))
    .sort((left, right) => left.startMs - right.startMs);
}
