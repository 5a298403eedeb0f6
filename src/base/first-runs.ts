/** Guesses whether work that has never run is quick, from its tenant's other first runs. After a restart, all work is such. */
import { LRUCache } from "lru-cache";

const TENANTS_MAX = 10_000;

export class FirstRuns {
  readonly #quickMs: number;
  readonly #debtMax: number;
  /** How many quick runs make up for the tenant's slow ones. */
  readonly #debts = new LRUCache<string, number>({
    maxSize: TENANTS_MAX,
    sizeCalculation: () => 1,
  });

  constructor(quickMs: number, debtMax: number) {
    this.#debtMax = debtMax;
    this.#quickMs = quickMs;
  }

  /** Undefined: the tenant has had none. */
  areQuick(tenant: string): boolean | undefined {
    const debt = this.#debts.get(tenant);
    return debt === undefined ? undefined : debt === 0;
  }

  note(tenant: string, durationMs: number): void {
    const change = durationMs < this.#quickMs ? -1 : Math.floor((2 * durationMs) / this.#quickMs);
    const debt = (this.#debts.get(tenant) ?? 0) + change;
    this.#debts.set(tenant, Math.max(0, Math.min(this.#debtMax, debt)));
  }
}
