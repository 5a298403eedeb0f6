/**
 * Which of the rulers' entries for a group is the latest. Their times alone do not tell once a clock has been ahead, so an
 * owner that goes back in time records what it replaces (docs/formats/ruler.md).
 */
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

interface Candidate {
  readonly reached: Reached;
  readonly isAhead: boolean;
}

export class ProgressOrder {
  /** The last read has found new entries to replace, and their ruler may still be writing. */
  isUnsettled = false;
  /** By group, as of the last whole read. */
  #replacesMs: ReadonlyMap<string, number> = new Map();

  /** `isWhole`: no object is missing. */
  latestOf(
    own: Progress,
    objects: readonly ProgressObject[],
    nowMs: number,
    isWhole: boolean,
  ): Map<string, Reached> {
    const [last] = objects.toSorted((left, right) => right.modifiedMs - left.modifiedMs);
    const bucketBehindMs = Math.max(0, (last?.aliveMs ?? Infinity) - (last?.modifiedMs ?? 0));
    const latest = new Map<string, Candidate>();
    const replaces = new Map<string, number>();
    for (const { entries, modifiedMs } of [{ entries: own, modifiedMs: Infinity }, ...objects]) {
      const writtenMs = Math.min(nowMs, modifiedMs + bucketBehindMs);
      // The bucket's clock may have been set back, so a time that has passed counts.
      const plausibleMs = Math.max(nowMs, writtenMs + CLOCK_BEHIND_MS_MAX);
      for (const [id, reached] of entries) {
        const one = { reached, isAhead: reached.timeMs > plausibleMs };
        const other = latest.get(id);
        if (other === undefined || compare(one, other) > 0) latest.set(id, one);
        // Unless the bucket agrees, it may be this ruler's clock that is wrong.
        const isWrong = one.isAhead && reached.timeMs > modifiedMs + CLOCK_BEHIND_MS_MAX;
        const timeMs = replacesAfter(reached, isWrong);
        if (timeMs > (replaces.get(id) ?? 0)) replaces.set(id, timeMs);
      }
    }
    if (isWhole) {
      this.isUnsettled = replaces
        .entries()
        .some(([id, ms]) => ms > (this.#replacesMs.get(id) ?? 0));
      this.#replacesMs = replaces;
    }
    return new Map(latest.entries().map(([id, { reached }]) => [id, reached]));
  }

  /** For this ruler's next entry, which overwrites `own`. 0: none. */
  replacesMs(id: string, own: Reached | undefined, nowMs: number): number {
    const ownMs = own ? replacesAfter(own, own.timeMs > nowMs + CLOCK_BEHIND_MS_MAX) : 0;
    return Math.max(ownMs, this.#replacesMs.get(id) ?? 0);
  }
}

function replacesAfter(reached: Reached, isReplaced: boolean): number {
  return isReplaced ? rankOf(reached) + 1 : (reached.replacesMs ?? 0);
}

function rankOf({ timeMs, replacesMs = timeMs }: Reached): number {
  return Math.max(timeMs, replacesMs);
}

function compare(left: Candidate, right: Candidate): number {
  return (
    Number(right.isAhead) - Number(left.isAhead) ||
    rankOf(left.reached) - rankOf(right.reached) ||
    left.reached.timeMs - right.reached.timeMs ||
    // At the same time, a ruler that storage does not fail knows better.
    Number(right.reached.isInOutage ?? false) - Number(left.reached.isInOutage ?? false)
  );
}
