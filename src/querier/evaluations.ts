/** Evaluates a query over what it has fetched: on the main thread if it is small, and otherwise in a worker. */
import type { Clock } from "../base/clock.ts";
import { inTurn, type RequestBudget } from "../base/work.ts";
import { toldNotes } from "../promql/engine/annotations.ts";
import type { PackedVector } from "../promql/engine/result-vector.ts";
import type { QueryAnswer } from "../promql/engine/worker.ts";
import type { QueryDeadline } from "../query/deadline.ts";
import type { PlannedQuery } from "../query/planned-query.ts";
import type { QueryResult } from "../query/service.ts";
import type { QueryStats } from "../query/stats.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import { jobFor, queryJobBuffers, unwrapResult } from "./evaluation.ts";
import type { QueryThreads, Within } from "./query-threads.ts";
import { RuleLanes } from "./rule-lanes.ts";
import { evaluateSmall, isSmall } from "./small-evaluations.ts";

export interface EvaluationsDependencies {
  readonly threads: QueryThreads;
  readonly evaluatesSmall: boolean;
  readonly clock: Clock;
}

/** Who a query is run for. Threads and memory are shared out by `turn`. */
export interface EvaluatedFor {
  readonly tenant: string;
  readonly turn: string;
  readonly isTyped: boolean;
  /** It is a rule's query of past steps, whose time says nothing of the live one's. */
  readonly isPast?: boolean;
}

export type Evaluated = QueryResult & {
  readonly vector?: PackedVector;
  readonly mayLackSamples?: boolean;
};

interface Running {
  readonly deadline: QueryDeadline;
  readonly budget: RequestBudget;
  readonly stats: QueryStats;
}

export class Evaluations {
  readonly #deps: EvaluationsDependencies;
  readonly #lanes = new RuleLanes();

  constructor(dependencies: EvaluationsDependencies) {
    this.#deps = dependencies;
  }

  async run(
    caller: EvaluatedFor,
    planned: PlannedQuery,
    sets: readonly EncodedSeriesSet[],
    running: Running,
  ): Promise<Evaluated> {
    const { clock, evaluatesSmall } = this.#deps;
    const { stats, budget } = running;
    const startMs = clock.monotonicMs();
    try {
      const here =
        evaluatesSmall && isSmall(planned, sets)
          ? await inTurn(budget, () => this.#here(caller, planned, sets))
          : undefined;
      const result = unwrapResult(here ?? (await this.#inThread(caller, planned, sets, running)));
      stats.peakSamples = result.stats.peakSamples;
      stats.decodedSamples = result.stats.decodedSamples;
      stats.cpuMs = result.stats.cpuMs ?? 0;
      const ofSources = new Set(sets.flatMap(({ warnings = [] }) => warnings));
      const warnings = [...ofSources, ...result.warnings];
      // A split or shard returns all annotations; the frontend deduplicates and caps them.
      const { json: body, infos, vector } = result;
      if (planned.request.whole !== undefined) return { body, warnings, infos };
      return {
        body,
        warnings: toldNotes(warnings),
        infos: caller.isTyped ? infos : toldNotes(infos),
        ...(vector && { vector, mayLackSamples: ofSources.size > 0 }),
      };
    } finally {
      stats.evaluationMs += clock.monotonicMs() - startMs;
    }
  }

  #here(
    { isTyped }: EvaluatedFor,
    planned: PlannedQuery,
    sets: readonly EncodedSeriesSet[],
  ): QueryAnswer | undefined {
    const { clock } = this.#deps;
    const startMs = clock.monotonicMs();
    const answer = evaluateSmall(planned, sets, isTyped);
    if (answer?.ok !== true) return answer;
    return { ...answer, stats: { ...answer.stats, cpuMs: clock.monotonicMs() - startMs } };
  }

  #inThread(
    caller: EvaluatedFor,
    { request, window, limits, options }: PlannedQuery,
    sets: readonly EncodedSeriesSet[],
    { deadline, budget }: Running,
  ): Promise<QueryAnswer> {
    const job = { ...jobFor(request, window, sets, limits, options), isTyped: caller.isTyped };
    const { signal } = deadline;
    const within = { budget, signal, stop: job.limits.stop, transferOf: queryJobBuffers };
    const cpuMsOf = (answer: QueryAnswer) => (answer.ok ? answer.stats : answer).cpuMs;
    return this.inThread<typeof job, QueryAnswer>(caller, job, within, cpuMsOf);
  }

  /** Rules take turns for threads in lanes, by the CPU time of their last run. */
  async inThread<Job extends { readonly query: string }, Outcome>(
    { tenant, turn, isTyped, isPast }: EvaluatedFor,
    job: Job,
    within: Within<Job>,
    cpuMsOf: (outcome: Outcome) => number | undefined,
  ): Promise<Outcome> {
    const lane = isPast ? "slow" : isTyped && this.#lanes.laneOf(tenant, job.query);
    const place = lane ? `${turn} ${lane}` : turn;
    let cpuMs = Infinity;
    try {
      const outcome = (await this.#deps.threads.runWithin(place, job, within)) as Outcome;
      cpuMs = cpuMsOf(outcome) ?? 0;
      return outcome;
    } finally {
      if (isTyped && !isPast) this.#lanes.note(tenant, job.query, cpuMs);
    }
  }
}
