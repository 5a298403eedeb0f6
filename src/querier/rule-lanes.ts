/** Tells quick rules from slow ones by their last time on a thread. Waits do not count, or a rule that had queued once would stay slow. */
import { LRUCache } from "lru-cache";
import type { Clock } from "../base/clock.ts";
import { hashText } from "../ring/hash-text.ts";
import type { RulePlace } from "./query-threads.ts";

const QUICK_MS = 250;
const SLOW_RULES_MAX = 10_000;

export class RuleLanes {
  readonly #clock: Clock;
  readonly #slow = new LRUCache<number, true>({
    maxSize: SLOW_RULES_MAX,
    sizeCalculation: () => 1,
  });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A new rule counts as quick. */
  placeOf(tenant: string, query: string): RulePlace {
    const key = hashText(`${tenant} ${query}`);
    return {
      lane: this.#slow.get(key) ? "slow" : "quick",
      onStart: () => {
        const slowAtMs = this.#clock.monotonicMs() + QUICK_MS;
        return () => {
          if (this.#clock.monotonicMs() > slowAtMs) this.#slow.set(key, true);
          else this.#slow.delete(key);
        };
      },
    };
  }
}
