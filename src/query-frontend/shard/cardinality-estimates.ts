import { LRUCache } from "lru-cache";

const TEXT_MAX_CHARACTERS = 16 * 2 ** 20;

/** In place of a count. */
export const UNSHARDED = -1;

/** How many series queries read last time, and which of them stay whole although these are many. */
export class CardinalityEstimates {
  readonly #counts = new LRUCache<string, number>({
    maxSize: TEXT_MAX_CHARACTERS,
    sizeCalculation: (_, text) => text.length,
  });

  /** undefined: it was not asked for long. Or `STAYS_WHOLE`. */
  of(tenant: string, query: string): number | undefined {
    return this.#counts.get(`${tenant}\n${query}`);
  }

  record(tenant: string, query: string, series: number): void {
    const isUnsharded = this.of(tenant, query) === UNSHARDED;
    // Without any it may have failed before it had read them.
    if (series > 0 && !isUnsharded) this.#counts.set(`${tenant}\n${query}`, series);
  }

  markUnsharded(tenant: string, query: string): void {
    this.#counts.set(`${tenant}\n${query}`, UNSHARDED);
  }
}
