/**
 * Stands before queriers. A range query is cut into pieces that run side by side, and what was answered before comes from the results cache.
 * The answer is that of a querier asked for the whole, byte by byte.
 *
 *     query ──► pieces of a day ──► cached? ──► text of the series ──► one matrix
 *                                     └─ gaps ──► querier ──┘
 */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { LimitsSource } from "../model/limits.ts";
import type { Explanation } from "../querier/evaluation.ts";
import type { QuerierOptions } from "../querier/options.ts";
import { QueryDeadline } from "../querier/query-deadline.ts";
import type { QueryQueue } from "../querier/query-queue.ts";
import type {
  LabelsQuery,
  Listed,
  QueryAnswer,
  QueryRequest,
  QueryService,
  SeriesAnswer,
} from "../querier/query-service.ts";
import { newQueryStats, type QueryStats } from "../querier/query-stats.ts";
import { queryWork } from "../querier/query-work.ts";
import { mergeTexts } from "../storage/merge-answers.ts";
import type { AnswerCache } from "./answer-cache.ts";
import { KeptLists, type ListQuestion } from "./kept-lists.ts";
import { KeptSeries, type SeriesQuestion } from "./kept-series.ts";
import { RangeQuery } from "./range-query.ts";
import { SmallQueries } from "./small-queries.ts";
import { isMostlyNew, isRecent, isSplittable } from "./split.ts";

/** Codes of failures that may come from the size of a query. Too many samples are "execution". */
const TOO_LARGE = /^(?:max-.*|execution|timeout)$/;

export interface QueryFrontendOptions extends QuerierOptions {
  /** Length of a piece; 0: queries stay whole. */
  readonly splitIntervalMs: number;
  /** A query up to now that costs less than so many samples goes past the cache; 0: none does. */
  readonly smallQuerySamples: number;
}

export interface QueryFrontendDependencies {
  readonly querier: QueryService;
  /** Who is asked for queries and their pieces: the querier, or what cuts them further. */
  readonly queries: Pick<QueryService, "query">;
  /** For range queries, each with all of its pieces. A piece waits its turn at the querier like any query, but is not refused there. */
  readonly queue: QueryQueue;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  /** Absent: nothing is kept. */
  readonly cache?: AnswerCache | undefined;
}

export class QueryFrontend implements QueryService {
  readonly #options: QueryFrontendOptions;
  readonly #deps: QueryFrontendDependencies;
  readonly #lists: KeptLists;
  readonly #series: KeptSeries;
  readonly #small: SmallQueries;
  readonly cache: AnswerCache | undefined;

  constructor(options: QueryFrontendOptions, dependencies: QueryFrontendDependencies) {
    this.#options = options;
    this.#deps = dependencies;
    this.cache = dependencies.cache;
    this.#lists = new KeptLists(dependencies.cache);
    this.#series = new KeptSeries(this.#lists);
    this.#small = new SmallQueries(options.smallQuerySamples);
  }

  async query(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
    stats: QueryStats = newQueryStats(),
  ): Promise<QueryAnswer> {
    const { queries, limits, clock } = this.#deps;
    const { splitIntervalMs } = this.#options;
    // Without an interval nothing is cut or kept.
    if (asked.stepMs === 0 || splitIntervalMs <= 0) {
      return await queries.query(tenant, asked, client, stats);
    }
    const steadyMs = clock.nowMs() - limits.forTenant(tenant).maxCacheFreshnessMs;
    if (!isRecent(asked, steadyMs, splitIntervalMs)) {
      return await this.#inPieces(tenant, asked, client, stats);
    }
    if (isMostlyNew(asked, steadyMs)) return await queries.query(tenant, asked, client, stats);
    return await this.#wholeIfSmall(tenant, asked, client, stats);
  }

  async #wholeIfSmall(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
    stats: QueryStats,
  ): Promise<QueryAnswer> {
    if (!this.#small.isSmall(tenant, asked)) {
      const answer = await this.#inPieces(tenant, asked, client, stats);
      this.#small.noteInPieces(tenant, asked, stats);
      return answer;
    }
    this.cache?.metrics.attempted.inc();
    this.cache?.metrics.skipped.inc({ reason: "small" });
    const { queries, clock } = this.#deps;
    const endMs =
      clock.monotonicMs() + Math.min(asked.timeoutMs ?? Infinity, this.#options.timeoutMs);
    try {
      const answer = await queries.query(tenant, asked, client, stats);
      this.#small.noteWhole(tenant, asked, stats);
      return answer;
    } catch (error) {
      if (!(error instanceof OpError && TOO_LARGE.test(error.code))) throw error;
      this.#small.noteWrongGuess(tenant, asked);
      if (error.code === "timeout") throw error;
      // Limits on what is read and held are those of each piece: the guess must not decide whether there is an answer.
      const timeoutMs = endMs - clock.monotonicMs();
      return await this.#inPieces(tenant, { ...asked, timeoutMs }, client, stats);
    }
  }

  async #inPieces(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
    stats: QueryStats,
  ): Promise<QueryAnswer> {
    const { queries, queue, limits, clock } = this.#deps;
    const nowMs = clock.nowMs();
    const work = queryWork(asked, limits.forTenant(tenant), this.#options, nowMs);
    if (!isSplittable(work)) {
      return await queries.query(tenant, asked, client, stats);
    }
    const turn = { tenant, client, timeoutMs: asked.timeoutMs, stats };
    return await queue.run(turn, async (deadline) => {
      const question = { tenant, work, nowMs, signal: deadline.signal, stats };
      return await deadline.race(new RangeQuery(question, this.#options, this.#deps).run());
    });
  }

  explain(tenant: string, asked: QueryRequest): Explanation {
    return this.#deps.querier.explain(tenant, asked);
  }

  async labelNames(
    tenant: string,
    query: LabelsQuery,
    client: AbortSignal,
  ): Promise<Listed<string>> {
    const { querier } = this.#deps;
    return await this.#list(client, {
      ...{ tenant, query, about: "names" },
      ask: (part, signal) => querier.labelNames(tenant, part, signal),
    });
  }

  async labelValues(
    tenant: string,
    name: string,
    query: LabelsQuery,
    client: AbortSignal,
  ): Promise<Listed<string>> {
    const { querier } = this.#deps;
    return await this.#list(client, {
      ...{ tenant, query, about: `values of ${name}` },
      ask: (part, signal) => querier.labelValues(tenant, name, part, signal),
    });
  }

  async series(tenant: string, query: LabelsQuery, client: AbortSignal): Promise<SeriesAnswer> {
    const { querier, cache } = this.#deps;
    if (cache === undefined) return await querier.series(tenant, query, client);
    const ask: SeriesQuestion["ask"] = (part, signal) => querier.series(tenant, part, signal);
    return await this.#inTime(tenant, client, (now, signal) =>
      this.#series.get({ ...now, tenant, query, ask }, signal),
    );
  }

  #list(
    client: AbortSignal,
    asked: Omit<ListQuestion, "limits" | "nowMs" | "join">,
  ): Promise<Listed<string>> {
    const join: ListQuestion["join"] = (lists) => mergeTexts(lists, { limit: 0 });
    return this.#inTime(asked.tenant, client, (now, signal) =>
      this.#lists.get({ ...now, ...asked, join }, signal),
    );
  }

  async #inTime<Answer>(
    tenant: string,
    client: AbortSignal,
    find: (now: Pick<ListQuestion, "limits" | "nowMs">, signal: AbortSignal) => Promise<Answer>,
  ): Promise<Answer> {
    const { limits, clock } = this.#deps;
    const deadline = new QueryDeadline(this.#options.timeoutMs, client, clock);
    deadline.stage = "query execution";
    try {
      return await find(
        { limits: limits.forTenant(tenant), nowMs: clock.nowMs() },
        deadline.signal,
      );
    } finally {
      deadline.close();
    }
  }
}
