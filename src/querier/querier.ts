/**
 * Answers queries of one process. The main thread only parses, plans and fetches encoded chunks; a worker thread
 * decodes and evaluates. Whatever ends a query early (its time, its client) also ends its
 * work: a queue place is given back, and a worker that still runs stops, or is killed and replaced.
 *
 *     parse, limits ──► gate ──► select each selector ──► worker ──► JSON of the result
 *                       429      422 (limits)             422        (timeout 503, gone 499 at any point)
 */
import { Buffer } from "node:buffer";
import { maxOf } from "../base/arrays.ts";
import { assert } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import { toldNotes } from "../promql/engine/annotations.ts";
import type { QueryAnswer as WorkerAnswer } from "../promql/engine/worker.ts";
import { QueryDeadline } from "../query/deadline.ts";
import { checkFetched, countFetched, selectLimits } from "../query/fetched.ts";
import type { QuerierOptions } from "../query/options.ts";
import {
  finerWork,
  nothingInReach,
  type QueryWork,
  queriedMs,
  queryWork,
} from "../query/planned-query.ts";
import { explained } from "../query/planning.ts";
import type { QueryQueue } from "../query/queue.ts";
import type {
  Explanation,
  LabelsQuery,
  Listed,
  ListNotes,
  QueryAnswer,
  QueryRequest,
  QueryService,
  SeriesAnswer,
} from "../query/service.ts";
import { addSourceRead, newQueryStats, type QueryStats } from "../query/stats.ts";
import { checkPieceLength, labelsWindow } from "../query/window.ts";
import { type EncodedSeriesSet, emptySeriesSet, transferList } from "../storage/encoded-series.ts";
import type {
  LabelsRequest,
  MatchRequest,
  PartialAnswers,
  Queryable,
  SourceRead,
} from "../storage/queryable.ts";
import { jobFor, readAnswer, withReplicas } from "./evaluation.ts";
import type { QuerierMetrics } from "./metrics.ts";
import type { QueryThreads } from "./query-threads.ts";
import type { SeriesJob } from "./series-job.ts";

export interface QuerierDependencies {
  readonly queryable: Queryable;
  readonly queue: QueryQueue;
  readonly threads: QueryThreads;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly metrics: QuerierMetrics;
}

const NO_SERIES = { json: Buffer.from("[]"), truncated: false };

export class Querier implements QueryService {
  readonly #options: QuerierOptions;
  readonly #deps: QuerierDependencies;

  constructor(options: QuerierOptions, deps: QuerierDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  async query(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
    stats: QueryStats = newQueryStats(),
  ): Promise<QueryAnswer> {
    const work = this.#plan(tenant, asked);
    const { request } = work;
    if (!work.isInReach) return nothingInReach(work);
    checkPieceLength(queriedMs(work), work.limits);
    const isAdmitted = request.whole !== undefined;
    const turn = { tenant, client, timeoutMs: request.timeoutMs, stats, isAdmitted };
    try {
      return await this.#deps.queue.run(turn, (deadline) =>
        this.#answer(tenant, work, deadline, stats),
      );
    } finally {
      this.#count(tenant, stats, (request.shard ?? request.given) !== undefined);
    }
  }

  /** With `auto`, tries the planned resolution and then finer ones, until the result is known to be accurate. */
  async #answer(
    tenant: string,
    work: QueryWork,
    deadline: QueryDeadline,
    stats: QueryStats,
  ): Promise<QueryAnswer> {
    const bounded = work.plan.selectors.filter(({ hints }) => hints.isBounded);
    // max_query_lookback cuts reads at chunk boundaries, which differ between resolutions.
    if (bounded.some(({ minTimeMs }) => minTimeMs < work.earliestMs)) {
      return await this.#answer(tenant, finerWork(work, 1), deadline, stats);
    }
    const { stage } = deadline;
    const { sets, lacksRaw } = await this.#fetch(tenant, work, deadline, stats);
    deadline.stage = stats.stage = "expression evaluation";
    const options = { ...work.options, lacksRaw };
    const answer = await this.#evaluate(tenant, { ...work, options }, sets, deadline, stats);
    if (answer !== undefined) return answer;
    assert(bounded.length > 0, "only checked reads ask for finer data");
    deadline.stage = stats.stage = stage;
    // Limits apply to the data that answers the query: a discarded attempt must not make it fail.
    stats.fetchedSeries = stats.fetchedChunks = stats.fetchedChunkBytes = 0;
    stats.resolutionsMs.clear();
    const triedMs = maxOf(bounded.map(({ hints }) => hints.resolutionMaxMs));
    return await this.#answer(tenant, finerWork(work, triedMs), deadline, stats);
  }

  explain(tenant: string, asked: QueryRequest): Explanation {
    return explained(this.#plan(tenant, asked).plan);
  }

  #plan(tenant: string, asked: QueryRequest): QueryWork {
    const { limits, clock } = this.#deps;
    return queryWork(asked, limits.forTenant(tenant), this.#options, clock.nowMs());
  }

  labelNames(tenant: string, query: LabelsQuery, client: AbortSignal): Promise<Listed<string>> {
    return this.#list(tenant, query, client, (request) =>
      this.#deps.queryable.labelNames(tenant, request),
    );
  }

  labelValues(
    tenant: string,
    name: string,
    query: LabelsQuery,
    client: AbortSignal,
  ): Promise<Listed<string>> {
    return this.#list(tenant, query, client, (request) =>
      this.#deps.queryable.labelValues(tenant, name, request),
    );
  }

  series(tenant: string, query: LabelsQuery, client: AbortSignal): Promise<SeriesAnswer> {
    const seriesMax = this.#deps.limits.forTenant(tenant).maxFetchedSeriesPerQuery;
    const { limit } = query;
    return this.#ask(tenant, query, client, NO_SERIES, async (request, deadline) => {
      const set = await this.#deps.queryable.series(tenant, { ...request, seriesMax });
      deadline.stage = "expression evaluation";
      const job: SeriesJob = { kind: "series", set, limit };
      const run = this.#deps.threads.run(tenant, job, transferList(set), deadline.signal);
      return { json: (await run) as Uint8Array, truncated: limit > 0 && set.seriesCount > limit };
    });
  }

  /** One set per selector, in their order. */
  async #fetch(
    tenant: string,
    { request, plan, limits, earliestMs, options }: QueryWork,
    deadline: QueryDeadline,
    stats: QueryStats,
  ): Promise<{ sets: EncodedSeriesSet[]; lacksRaw: boolean }> {
    const { clock, queryable } = this.#deps;
    const startMs = clock.monotonicMs();
    const partial = partialAnswers(request.partialResponse, limits);
    let lacksRaw = false;
    const observe = (read: SourceRead): void => {
      lacksRaw ||= read.lacksRaw === true;
      addSourceRead(stats, read);
    };
    const enough = new AbortController();
    const signal = AbortSignal.any([deadline.signal, enough.signal]);
    const selectors = request.given === undefined ? plan.selectors : [];
    const answers = selectors.map(async (planned) => {
      const selector = options.replicaLabels.length === 0 ? planned : withReplicas(planned);
      const minTimeMs = Math.max(selector.minTimeMs, earliestMs);
      if (minTimeMs > selector.maxTimeMs) return emptySeriesSet();
      const bounded = { ...selector, minTimeMs, limits: selectLimits(limits), signal };
      const { shard } = request;
      const set = await queryable.select(tenant, { ...bounded, shard, partial, observe });
      countFetched([set], stats);
      checkFetched(stats, limits);
      return set;
    });
    try {
      const sets = await deadline.race(Promise.all(answers));
      return { sets, lacksRaw };
    } catch (error) {
      // The others are not needed.
      enough.abort(error);
      throw error;
    } finally {
      stats.fetchMs += clock.monotonicMs() - startMs;
    }
  }

  async #evaluate(
    tenant: string,
    { request, window, limits, options }: QueryWork,
    sets: readonly EncodedSeriesSet[],
    deadline: QueryDeadline,
    stats: QueryStats,
  ): Promise<QueryAnswer | undefined> {
    const { clock, threads } = this.#deps;
    const startMs = clock.monotonicMs();
    const job = jobFor(request, window, sets, limits, options);
    const transfer = sets.flatMap((set) => transferList(set));
    const { stop } = job.limits;
    try {
      const work = threads.run(tenant, job, transfer, deadline.signal, stop);
      const answer = readAnswer((await work) as WorkerAnswer);
      if (answer === undefined) return undefined;
      stats.peakSamples = answer.stats.peakSamples;
      stats.decodedSamples = answer.stats.decodedSamples;
      stats.cpuMs = answer.stats.cpuMs ?? 0;
      const ofSources = new Set(sets.flatMap(({ warnings = [] }) => warnings));
      const warnings = [...ofSources, ...answer.warnings];
      // Of a piece everything is told: whoever puts pieces together says it once.
      if (request.whole !== undefined) return { ...answer, warnings };
      return { ...answer, warnings: toldNotes(warnings), infos: toldNotes(answer.infos) };
    } finally {
      stats.evaluationMs += clock.monotonicMs() - startMs;
    }
  }

  #list<Item>(
    tenant: string,
    query: LabelsQuery,
    client: AbortSignal,
    list: (request: LabelsRequest) => Promise<Item[]>,
  ): Promise<Listed<Item>> {
    return this.#ask(tenant, query, client, { items: [], truncated: false }, async (request) => {
      // One more than wanted tells whether there is more.
      const limit = query.limit > 0 ? query.limit + 1 : 0;
      const items = await list({ ...request, limit });
      const truncated = query.limit > 0 && items.length > query.limit;
      return { items: truncated ? items.slice(0, query.limit) : items, truncated };
    });
  }

  async #ask<Answer>(
    tenant: string,
    query: LabelsQuery,
    client: AbortSignal,
    nothing: Answer,
    ask: (request: MatchRequest, deadline: QueryDeadline) => Promise<Answer>,
  ): Promise<Answer & Pick<ListNotes, "warnings">> {
    const { clock } = this.#deps;
    const limits = this.#deps.limits.forTenant(tenant);
    const window = labelsWindow(query, limits, clock.nowMs());
    const warnings: string[] = [];
    if (window === undefined) return { ...nothing, warnings };
    const deadline = new QueryDeadline(this.#options.timeoutMs, client, clock);
    deadline.stage = "query execution";
    try {
      const { matcherSets } = query;
      const { signal } = deadline;
      const warn = (text: string): void => void warnings.push(text);
      const partial = partialAnswers(query.partialResponse, limits);
      const request = { matcherSets, ...window, signal, partial, warn };
      return { ...(await deadline.race(ask(request, deadline))), warnings };
    } finally {
      deadline.close();
    }
  }

  #count(tenant: string, stats: QueryStats, isSharded: boolean): void {
    const { metrics } = this.#deps;
    const user = { user: tenant };
    metrics.fetchedSeries.inc(user, stats.fetchedSeries);
    metrics.fetchedChunks.inc(user, stats.fetchedChunks);
    metrics.fetchedChunkBytes.inc(user, stats.fetchedChunkBytes);
    metrics.samplesProcessed.inc(user, stats.decodedSamples);
    const workMs = stats.fetchMs + stats.evaluationMs;
    metrics.querySeconds.inc({ sharded: String(isSharded), user: tenant }, workMs / 1000);
    metrics.stageDuration.observe({ stage: "queue" }, stats.queueMs / 1000);
    metrics.stageDuration.observe({ stage: "fetch" }, stats.fetchMs / 1000);
    metrics.stageDuration.observe({ stage: "evaluation" }, stats.evaluationMs / 1000);
  }
}

function partialAnswers(asked: boolean | undefined, limits: Limits): PartialAnswers {
  return (asked ?? limits.queryPartialResponse) ? "accepted" : "refused";
}
