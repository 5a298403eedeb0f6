/** Tells quick rules from slow ones by the CPU time of their last evaluation, which leaves out waits and the start of a thread. */
import { LRUCache } from "lru-cache";
import { FirstRuns } from "../base/first-runs.ts";
import { hashText } from "../ring/hash-text.ts";

type RuleLane = "quick" | "new" | "slow";

const QUICK_MS = 250;
const QUERIES_MAX = 200_000;

export class RuleLanes {
  // `max` would allocate all entries at once, even without rules.
  readonly #known = new LRUCache<number, RuleLane>({
    maxSize: QUERIES_MAX,
    sizeCalculation: () => 1,
  });
  readonly #firstRuns = new FirstRuns(QUICK_MS, 16);

  laneOf(tenant: string, query: string): RuleLane {
    return (
      this.#known.get(keyOf(tenant, query)) ??
      (this.#firstRuns.areQuick(tenant) === false ? "slow" : "new")
    );
  }

  /** `cpuMs`: Infinity if the evaluation was cut short. */
  note(tenant: string, query: string, cpuMs: number): void {
    const key = keyOf(tenant, query);
    if (!this.#known.has(key)) this.#firstRuns.note(tenant, cpuMs);
    this.#known.set(key, cpuMs < QUICK_MS ? "quick" : "slow");
  }
}

function keyOf(tenant: string, query: string): number {
  return hashText(query, hashText(tenant));
}
