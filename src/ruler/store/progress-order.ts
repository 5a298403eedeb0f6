/**
 * Which of the rulers' entries for a group is the latest. Their times alone do not tell once a clock has been ahead, so an
 * owner that goes back in time records what it replaces (docs/formats/ruler.md).
 */
import { maxOf } from "../../base/arrays.ts";
import type { Progress, Reached } from "./state-format.ts";

/** A clock that is behind the last evaluation by up to this waits for it. Further back, times are repeated. */
export const CLOCK_BEHIND_MS_MAX: number = 2 * 60_000;

export interface ProgressObject {
  readonly entries: readonly (readonly [string, Reached])[];
  /** By the bucket's clock. */
  readonly modifiedMs: number;
  /** About the same moment by its ruler's. */
  readonly aliveMs: number | undefined;
}

/** For each group. Each ruler with a fast clock leaves one. */
const REPLACED_MAX = 16;
/** Every 15 s, which outlasts the last flush of an owner that has handed a group over. */
const REREADS = 3;

export class ProgressOrder {
  /** By group, as of the last whole read. */
  #replaced: ReadonlyMap<string, readonly number[]> = new Map();
  #rereads = 0;

  /** Whether to read again, because a ruler whose clock is ahead may still be writing. */
  takeReread(): boolean {
    return this.#rereads-- > 0;
  }

  /** `isWhole`: no object is missing. */
  latestOf(
    own: Progress,
    objects: readonly ProgressObject[],
    nowMs: number,
    isWhole: boolean,
  ): Map<string, Reached> {
    const [last] = objects.toSorted((left, right) => right.modifiedMs - left.modifiedMs);
    const bucketBehindMs = Math.max(0, (last?.aliveMs ?? Infinity) - (last?.modifiedMs ?? 0));
    const all = [{ entries: own, modifiedMs: Infinity }, ...objects];
    const replaced = new Map<string, number[]>();
    const add = (id: string, timesMs: readonly number[]): void =>
      void replaced.set(id, [...new Set([...timesMs, ...(replaced.get(id) ?? [])])]);
    for (const { entries } of all) {
      for (const [id, { replaces }] of entries) if (replaces) add(id, replaces);
    }
    const latest = new Map<string, Reached>();
    const ranks = new Map<string, number>();
    for (const { entries, modifiedMs } of all) {
      const writtenMs = Math.min(nowMs, modifiedMs + bucketBehindMs);
      // The bucket's clock may have been set back, so a time that has passed counts.
      const plausibleMs = Math.max(nowMs, writtenMs + CLOCK_BEHIND_MS_MAX);
      for (const [id, reached] of entries) {
        const { timeMs, replaces, isInOutage } = reached;
        // An entry that lists its own time has come to it again.
        const isReplaced = replaced.get(id)?.includes(timeMs) && !replaces?.includes(timeMs);
        // Unless the bucket agrees, it may be this ruler's clock that is wrong.
        if (isReplaced || timeMs > Math.max(plausibleMs, modifiedMs + CLOCK_BEHIND_MS_MAX)) {
          add(id, [timeMs]);
          if (!isReplaced && !this.#replaced.get(id)?.includes(timeMs)) this.#rereads = REREADS;
        }
        // At the same time, a ruler that storage does not fail knows better.
        const rank =
          timeMs -
          (isReplaced || timeMs > plausibleMs ? Number.MAX_SAFE_INTEGER : isInOutage ? 1 : 0);
        if (rank <= (ranks.get(id) ?? -Infinity)) continue;
        ranks.set(id, rank);
        latest.set(id, reached);
      }
    }
    for (const { entries } of all) {
      for (const [id, reached] of entries) {
        const best = latest.get(id);
        if (best?.timeMs !== reached.timeMs) continue;
        // While one rule fails, the entries of successive owners differ only in the others.
        const leadMs = aheadMs(reached, nowMs) - aheadMs(best, nowMs);
        const [winner, other] = leadMs > 0 ? [reached, best] : [best, reached];
        const isHeldUp = !winner.isInOutage && (other.isInOutage ?? other.isHeldUp);
        latest.set(id, isHeldUp ? { ...winner, isHeldUp } : winner);
      }
    }
    if (isWhole) this.#replaced = replaced;
    return latest;
  }

  /** The entry that this ruler stores in place of `before`. */
  next(id: string, reached: Reached, before: Reached | undefined): Reached {
    // Other clocks may have been set back with this one.
    if (reached.timeMs < (before?.timeMs ?? 0) - CLOCK_BEHIND_MS_MAX) this.#rereads = REREADS;
    const replaces = this.#replaced.get(id)?.filter((timeMs) => timeMs >= reached.timeMs) ?? [];
    return replaces.length > 0
      ? { ...reached, replaces: replaces.slice(0, REPLACED_MAX) }
      : reached;
  }
}

/** At the same time, an outage is the later news. */
function aheadMs({ ahead = [] }: Reached, nowMs: number): number {
  const timeMs = Math.max(0, maxOf(ahead.map((one) => one.timeMs + (one.isInOutage ? 1 : 0))));
  return timeMs > nowMs + CLOCK_BEHIND_MS_MAX ? 0 : timeMs;
}
