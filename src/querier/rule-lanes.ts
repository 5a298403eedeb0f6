/** Tells quick rules from slow ones by the CPU time of their last evaluation, which leaves out waits and the start of a thread. */
import { LRUCache } from "lru-cache";
import { hashText } from "../ring/hash-text.ts";
import type { RuleLane } from "./query-threads.ts";

const QUICK_MS = 250;
const QUERIES_MAX = 200_000;
const TENANTS_MAX = 1_000;

export class RuleLanes {
  // `max` would allocate all entries at once, even without rules.
  readonly #known = new LRUCache<number, RuleLane>({
    maxSize: QUERIES_MAX,
    sizeCalculation: () => 1,
  });
  /** Tenants whose last new query was slow. Their next must not hold up the new queries of others, as after a restart. */
  readonly #suspects = new LRUCache<string, true>({ max: TENANTS_MAX });

  laneOf(tenant: string, query: string): RuleLane {
    return this.#known.get(keyOf(tenant, query)) ?? (this.#suspects.has(tenant) ? "slow" : "new");
  }

  /** `cpuMs`: Infinity if the evaluation was cut short. */
  note(tenant: string, query: string, cpuMs: number): void {
    const [key, isQuick] = [keyOf(tenant, query), cpuMs < QUICK_MS];
    if (!this.#known.has(key)) {
      if (isQuick) this.#suspects.delete(tenant);
      else this.#suspects.set(tenant, true);
    }
    this.#known.set(key, isQuick ? "quick" : "slow");
  }
}

function keyOf(tenant: string, query: string): number {
  return hashText(query, hashText(tenant));
}
