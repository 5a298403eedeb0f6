import { LRUCache } from "lru-cache";

const TEXT_MAX_CHARACTERS = 16 * 2 ** 20;

/** In place of a count. */
export const STAYS_WHOLE = -1;

/** How many series queries read last time, and which of them stay whole although these are many. */
export class SeenSeries {
  readonly #counts = new LRUCache<string, number>({
    maxSize: TEXT_MAX_CHARACTERS,
    sizeCalculation: (_, text) => text.length,
  });

  /** undefined: it was not asked for long. Or `STAYS_WHOLE`. */
  of(tenant: string, query: string): number | undefined {
    return this.#counts.get(`${tenant}\n${query}`);
  }

  note(tenant: string, query: string, series: number): void {
    const staysWhole = this.of(tenant, query) === STAYS_WHOLE;
    // Without any it may have failed before it had read them.
    if (series > 0 && !staysWhole) this.#counts.set(`${tenant}\n${query}`, series);
  }

  keepWhole(tenant: string, query: string): void {
    this.#counts.set(`${tenant}\n${query}`, STAYS_WHOLE);
  }
}
