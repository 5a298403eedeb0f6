import { LRUCache } from "lru-cache";

const TEXT_MAX_CHARACTERS = 4 * 2 ** 20;
/** What an entry takes besides its text. */
const ENTRY_CHARACTERS = 100;

/** Marks a query that is not worth sharding. */
export const UNSHARDED = -1;

/** The number of series that each query read when it last ran. */
export class CardinalityEstimates {
  readonly #counts = new LRUCache<string, number>({
    maxSize: TEXT_MAX_CHARACTERS,
    sizeCalculation: (_, text) => text.length + ENTRY_CHARACTERS,
  });

  /** A count, `UNSHARDED`, or undefined if the query has not run recently. */
  of(tenant: string, query: string): number | undefined {
    return this.#counts.get(`${tenant}\n${query}`);
  }

  record(tenant: string, query: string, series: number): void {
    const isUnsharded = this.of(tenant, query) === UNSHARDED;
    // 0 may mean that it failed before reading.
    if (series > 0 && !isUnsharded) this.#counts.set(`${tenant}\n${query}`, series);
  }

  markUnsharded(tenant: string, query: string): void {
    this.#counts.set(`${tenant}\n${query}`, UNSHARDED);
  }
}
