/** Tells quick rules from others by the CPU time of their last evaluation, which leaves out waits and the start of a thread. */
import { LRUCache } from "lru-cache";
import { hashText } from "../ring/hash-text.ts";
import type { RuleLane } from "./query-threads.ts";

const QUICK_MS = 250;
const QUICK_RULES_MAX = 200_000;

export class RuleLanes {
  // `max` would allocate all entries at once, even without rules.
  readonly #quick = new LRUCache<number, true>({
    maxSize: QUICK_RULES_MAX,
    sizeCalculation: () => 1,
  });

  /** A rule is slow until it has proven quick. */
  laneOf(tenant: string, query: string): RuleLane {
    return this.#quick.has(keyOf(tenant, query)) ? "quick" : "slow";
  }

  /** `cpuMs`: Infinity if the evaluation has failed or timed out. */
  note(tenant: string, query: string, cpuMs: number): void {
    if (cpuMs < QUICK_MS) this.#quick.set(keyOf(tenant, query), true);
    else this.#quick.delete(keyOf(tenant, query));
  }
}

function keyOf(tenant: string, query: string): number {
  return hashText(query, hashText(tenant));
}
