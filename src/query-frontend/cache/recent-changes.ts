/**
 * Queriers and store-gateways may learn of a change after the frontend, so a result computed just
 * after it may still show the old state. Each result records how far the change had propagated, and
 * is computed again at the next stage. Only this process' monotonic clock is used.
 */
import { minOf } from "../../base/arrays.ts";
import { ALL_TIME, type Fact, overlaps } from "./block-facts.ts";
import type { TimeRange } from "./cacheable.ts";

export const STAGE = { unusable: 0, early: 1, likely: 2, final: 3 } as const;

export interface Propagation {
  /** Busy processes have reloaded the bucket index after this time. */
  readonly usualMs: number;
  /** No process uses an older bucket index than this. */
  readonly maxMs: number;
}

/** Every process hides deleted series and tenants within this time. */
const DELETION_MS = 60_000;
/** Beyond this many changes, they count as one change of all time. */
const CHANGES_MAX = 1000;

interface Change extends TimeRange {
  readonly seenAtMs: number;
}

/** Of one tenant. */
export class RecentChanges {
  readonly #propagation: Propagation;
  #facts: readonly Fact[] | undefined;
  #changes: Change[] = [];
  #deleted = "";
  #deletedAtMs = -Infinity;

  constructor(propagation: Propagation) {
    this.#propagation = propagation;
  }

  /** `deleted` identifies the tenant's deletions. Returns the stage of any range as of now. */
  observe(facts: readonly Fact[], deleted: string, nowMs: number): (range: TimeRange) => number {
    const { usualMs, maxMs } = this.#propagation;
    if (deleted !== this.#deleted) [this.#deleted, this.#deletedAtMs] = [deleted, nowMs];
    // At first sight anything may have just changed, but most likely nothing has.
    const added =
      this.#facts === undefined
        ? [{ ...ALL_TIME, seenAtMs: nowMs - usualMs }]
        : differences(this.#facts, facts).map((fact) => ({ ...fact, seenAtMs: nowMs }));
    this.#facts = facts;
    const all = [...this.#changes, ...added].filter(
      ({ seenAtMs }) => nowMs - seenAtMs < usualMs + maxMs,
    );
    const changes = all.length > CHANGES_MAX ? [{ ...ALL_TIME, seenAtMs: nowMs }] : all;
    this.#changes = changes;
    if (nowMs - this.#deletedAtMs < DELETION_MS) return () => STAGE.unusable;
    return (range) => {
      const stages = changes
        .filter((change) => overlaps(change, range))
        .map(({ seenAtMs }) => (seenAtMs > nowMs - usualMs ? STAGE.early : STAGE.likely));
      return Math.min(STAGE.final, minOf(stages));
    };
  }
}

function differences(before: readonly Fact[], after: readonly Fact[]): Fact[] {
  if (before === after) return [];
  const notIn = (facts: readonly Fact[], others: readonly Fact[]): Fact[] => {
    const texts = new Set(others.map(({ text }) => text));
    return facts.filter(({ text }) => !texts.has(text));
  };
  return [...notIn(before, after), ...notIn(after, before)];
}
