/**
 * Range queries that are quicker without the results cache. For the last minutes a querier is asked in any case; to plan the query here and to
 * ask ingesters whether the rest is still right takes longer than that querier needs for some thousand samples more
 * (docs/decisions/0018-small-queries.md). Which queries are that small is learned from their last answer. A wrong guess costs time only.
 */
import { LRUCache } from "lru-cache";
import type { QueryRequest } from "../querier/query-service.ts";
import type { QueryStats } from "../querier/query-stats.ts";

const KEYS_MAX_BYTES = 8 * 2 ** 20;
const ENTRY_BYTES = 128;
const USUAL_SCRAPE_INTERVAL_MS = 15_000;
/** A step of the answer costs about as much as so many samples. */
const SAMPLES_PER_STEP = 50;
/** Few samples can be much work: quantiles of long windows, subqueries. */
const CPU_MAX_MS = 10;
/** After a wrong guess so many answers come by way of the cache, however small they look. */
export const ANSWERS_AFTER_WRONG_GUESS = 100;

export class SmallQueries {
  readonly #samplesMax: number;
  /** How many more answers must look small before the query counts as that. Absent: one. */
  readonly #doubts = new LRUCache<string, number>({
    maxSize: KEYS_MAX_BYTES,
    sizeCalculation: (_, key) => 2 * key.length + ENTRY_BYTES,
  });

  /** `samplesMax`: a small query costs less than so many; 0: none is small. */
  constructor(samplesMax: number) {
    this.#samplesMax = samplesMax;
  }

  isSmall(tenant: string, asked: QueryRequest): boolean {
    return this.#doubts.get(panelOf(tenant, asked)) === 0;
  }

  /** It was answered by way of the cache. The series of its pieces tell about what all of it would have read. */
  noteInPieces(tenant: string, asked: QueryRequest, stats: QueryStats): void {
    if (stats.pieces === 0 || stats.blocks.size > 0) return;
    const series = stats.fetchedSeries / stats.pieces;
    const samples = (series * (asked.endMs - asked.startMs)) / USUAL_SCRAPE_INTERVAL_MS;
    if (!this.#isLittle(asked, Math.max(samples, stats.decodedSamples))) return;
    const panel = panelOf(tenant, asked);
    this.#doubts.set(panel, Math.max(0, (this.#doubts.get(panel) ?? 1) - 1));
  }

  /** It was taken for small, and answered. */
  noteWhole(tenant: string, asked: QueryRequest, stats: QueryStats): void {
    const { cpuMs, blocks, decodedSamples } = stats;
    if (cpuMs <= CPU_MAX_MS && blocks.size === 0 && this.#isLittle(asked, decodedSamples)) return;
    this.noteWrongGuess(tenant, asked);
  }

  noteWrongGuess(tenant: string, asked: QueryRequest): void {
    this.#doubts.set(panelOf(tenant, asked), ANSWERS_AFTER_WRONG_GUESS);
  }

  #isLittle({ startMs, endMs, stepMs }: QueryRequest, samples: number): boolean {
    return samples + (SAMPLES_PER_STEP * (endMs - startMs)) / stepMs < this.#samplesMax;
  }
}

/** What stays the same when a dashboard is refreshed. Its length may change by a step, so it counts by powers of two. */
function panelOf(tenant: string, { query, startMs, endMs, stepMs }: QueryRequest): string {
  // Joined, it is a copy: a part of a string keeps the whole of it in memory.
  return [tenant, stepMs, Math.round(Math.log2(endMs - startMs)), query].join("\n");
}
