/** Serves queries and rules by programs over the head of this process (decision 59). It declines what it cannot serve, and never refuses. */
import { OpError } from "../../base/errors.ts";
import type { TimeSlicer } from "../../base/time-slicer.ts";
import { inSteps, type RequestBudget, type Work } from "../../base/work.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { QueryDeadline } from "../../query/deadline.ts";
import type { QuerierOptions } from "../../query/options.ts";
import type { QueryQueue } from "../../query/queue.ts";
import type { DirectQueries, DirectResult, QueryRequest } from "../../query/service.ts";
import type { QueryStats } from "../../query/stats.ts";
import type { VectorRequest, VectorResult } from "../../query/vector-service.ts";
import type { EvaluatedFor, Evaluations } from "../evaluations.ts";
import { countQuery, type QuerierMetrics } from "../metrics.ts";
import { DISPLACED } from "../query-threads.ts";
import { Attempt } from "./attempt.ts";
import { type ProgramOutcome, programJobBuffers } from "./program-job.ts";
import {
  ProgramRuns,
  type ProgramRunsDependencies,
  type Ran,
  type Waiting,
} from "./program-runs.ts";

export interface PreparedQueriesDependencies extends ProgramRunsDependencies {
  readonly queue: QueryQueue;
  readonly limits: LimitsSource;
  readonly metrics: QuerierMetrics;
  readonly slicer: TimeSlicer;
}

/** A rule has these beside its request. */
export interface RuleRun extends Pick<VectorRequest, "checkSize"> {
  readonly nowMs: number | undefined;
  readonly stats: QueryStats;
  /** It is called only if the rule has to wait. */
  readonly deadline: () => QueryDeadline;
}

const NO_WARNINGS: readonly string[] = [];
const STEP_SAMPLES = 8192;

export class PreparedQueries implements DirectQueries {
  readonly #options: QuerierOptions;
  readonly #deps: PreparedQueriesDependencies;
  readonly #evaluations: Evaluations;
  readonly #runs: ProgramRuns;

  constructor(
    options: QuerierOptions,
    dependencies: PreparedQueriesDependencies,
    evaluations: Evaluations,
  ) {
    this.#options = options;
    this.#deps = dependencies;
    this.#evaluations = evaluations;
    this.#runs = new ProgramRuns(options, dependencies);
  }

  now(tenant: string, request: QueryRequest, stats: QueryStats): DirectResult | undefined {
    const attempt = this.#attempt(tenant, request, false);
    const ran = attempt && this.#runs.now(attempt, stats);
    if (ran === undefined) return undefined;
    this.#deps.metrics.queueDuration.observe({ user: tenant }, 0);
    return this.#resultOf(tenant, ran, stats);
  }

  async soon(
    tenant: string,
    request: QueryRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ): Promise<DirectResult | undefined> {
    const attempt = this.#attempt(tenant, request, false);
    if (attempt === undefined || !this.#runs.isWorthTrying(attempt)) return undefined;
    const caller = { tenant, turn: tenant, isTyped: false };
    const queued = { tenant, signal, timeoutMs: request.timeoutMs, stats };
    const ran = await this.#deps.queue.run(queued, (deadline) =>
      this.#wait(attempt, caller, deadline, stats),
    );
    return ran && this.#resultOf(tenant, ran, stats);
  }

  /** `request` is an instant query. Only `checkSize` and the deadline can make it reject. */
  async vector(
    caller: EvaluatedFor,
    request: QueryRequest,
    { nowMs, checkSize, stats, deadline }: RuleRun,
  ): Promise<VectorResult | undefined> {
    const { slicer } = this.#deps;
    const attemptOf = (): Attempt | undefined => this.#attempt(caller.tenant, request, true, nowMs);
    const first = attemptOf();
    if (first === undefined) return undefined;
    let ran = slicer.ifInTurn(caller.turn, () => this.#runs.now(first, stats));
    if (ran === undefined) {
      const second = attemptOf();
      if (second === undefined || !this.#runs.isWorthTrying(second)) return undefined;
      ran = await this.#wait(second, caller, deadline(), stats);
      if (ran === undefined) return undefined;
    }
    const { body, prepared } = ran;
    const pairs = new Float64Array(body.buffer, body.byteOffset, body.length / 8);
    const count = pairs.length / 2;
    checkSize?.(Math.ceil((prepared.labelBytes * count) / (prepared.labels.length || 1)), count);
    const samples = await slicer.budgetFor(caller.turn, undefined).run(samplesOf(ran, pairs));
    return { samples, warnings: NO_WARNINGS, mayLackSamples: false };
  }

  #attempt(
    tenant: string,
    request: QueryRequest,
    isTyped: boolean,
    nowMs = this.#deps.clock.nowMs(),
  ): Attempt | undefined {
    const limits = this.#deps.limits.forTenant(tenant);
    return Attempt.of(tenant, request, limits, this.#options, nowMs, isTyped);
  }

  async #wait(
    attempt: Attempt,
    caller: EvaluatedFor,
    deadline: QueryDeadline,
    stats: QueryStats,
  ): Promise<Ran | undefined> {
    const run = (budget: RequestBudget): Promise<Ran | undefined> => {
      const inThread: Waiting["inThread"] = (job) => {
        deadline.stage = "expression evaluation";
        const { signal } = deadline;
        const within = { budget, signal, stop: job.stop, transferOf: programJobBuffers };
        return this.#evaluations.inThread(caller, job, within, cpuMsOf);
      };
      return deadline.race(this.#runs.soon(attempt, { budget, stats, inThread }));
    };
    try {
      return await this.#deps.slicer.withBudget(caller.turn, deadline, run, caller.isTyped);
    } catch (error) {
      // The ordinary path meets the same error, and words it.
      const isExpected = error === DISPLACED || error instanceof OpError || isSystemError(error);
      if (deadline.signal.aborted || !isExpected) throw error;
      deadline.stage = "query execution";
      return undefined;
    }
  }

  #resultOf(tenant: string, { body, infos, prepared }: Ran, stats: QueryStats): DirectResult {
    this.#deps.metrics.preparedQueries.inc();
    countQuery(this.#deps.metrics, tenant, stats, false);
    return { body, warnings: NO_WARNINGS, infos, program: prepared };
  }
}

function cpuMsOf({ cpuMs }: ProgramOutcome): number | undefined {
  return cpuMs;
}

function isSystemError(error: unknown): boolean {
  return error instanceof Error && "code" in error;
}

function* samplesOf({ prepared: { labels } }: Ran, pairs: Float64Array): Work<Sample[]> {
  const samples: Sample[] = [];
  yield* inSteps(pairs.length / 2, STEP_SAMPLES, (from, to) => {
    for (let i = from; i < to; i++)
      samples.push({ labels: labels[pairs[2 * i]!]!, value: pairs[2 * i + 1]! });
  });
  return samples;
}
