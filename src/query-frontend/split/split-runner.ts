/** Runs windows of one range query as queries of their own, and merges their results. */

import { minOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { perform, type Work } from "../../base/work.ts";
import { policyKey } from "../../model/label-policy.ts";
import { toldNotes } from "../../promql/engine/annotations.ts";
import { tooMuchMemory } from "../../promql/engine/budget.ts";
import { QueryDeadline } from "../../query/deadline.ts";
import type { QueryResult } from "../../query/service.ts";
import { addChildStats, newQueryStats } from "../../query/stats.ts";
import type { QueryWindow } from "../../query/window.ts";
import type { FrontendQuery, Handler, Splits } from "../stage.ts";
import { type JobSizes, jobLengthMs, type RunCost } from "./job-sizes.ts";
import { type Job, joinWindows, lengthMs, typicalWindow } from "./join-windows.ts";
import { joinMatrices, type MatrixText, readMatrix, writeMatrix } from "./matrix-text.ts";

/** What the job of a query with unknown cost may read from each store-gateway, and its part of the query's timeout. */
const TRIAL = { readBytesMax: 64 * 2 ** 20, timeShare: 1 / 20 } as const;
/** Other windows may cost far more than a probed one. */
const PROBED_JOINED_MAX = 32;
/** Shorter jobs would only wait for the same outage. */
const OUTAGES: ReadonlySet<string> = new Set(["unavailable", "object-storage-unavailable"]);
/** A result, and the copy that is compressed for the cache. */
const COPIES = 2;
/** The objects of a series in a MatrixText. */
const SERIES_BYTES = 400;

export interface SplitResult {
  readonly window: QueryWindow;
  readonly matrix: MatrixText;
  readonly warnings: readonly string[];
  readonly infos: readonly string[];
  /** See QueryStats. */
  readonly views: Iterable<string>;
}

interface JobResult extends SplitResult {
  readonly cost: RunCost;
}

interface Round {
  readonly results: readonly JobResult[];
  /** Joined jobs, whose parts may still pass. */
  readonly failed: readonly Job[];
}

export interface SplitRunnerDependencies {
  readonly next: Handler;
  readonly sizes: JobSizes;
  readonly clock: Clock;
}

type SplitQuery = FrontendQuery & { readonly splits: Splits };

export class SplitRunner {
  readonly #parent: SplitQuery;
  readonly #deps: SplitRunnerDependencies;
  #resultBytes = 0;
  /** What the matrices of the results are views of. */
  readonly bodies: Uint8Array[] = [];

  constructor(parent: SplitQuery, dependencies: SplitRunnerDependencies) {
    this.#parent = parent;
    this.#deps = dependencies;
  }

  /**
   * Runs adjacent windows as one job, as far as the query's last run allows. Limits apply to each
   * window, so a joined job that fails is run again in its parts. If that happens, or a joined
   * result is not `isWanted`, the next run has shorter jobs.
   */
  async runJoined(
    windows: readonly QueryWindow[],
    isWanted: (result: SplitResult) => boolean = () => true,
  ): Promise<readonly SplitResult[]> {
    const { tenant, nowMs, splits } = this.#parent;
    const runs = joinWindows(windows, Infinity, splits.intervalMs);
    if (runs.length === windows.length) return await this.#runAlone(windows);
    const { query, stepMs, resolutionMaxMs, policy } = splits.planned.request;
    const key = `${tenant}\n${stepMs} ${resolutionMaxMs} ${policyKey(policy)}\n${query}`;
    const knownMs = this.#deps.sizes.lengthMs(key, windows.length, nowMs);
    const joined =
      knownMs === undefined
        ? await this.#runUnknown(runs)
        : await this.#runJobs(joinWindows(windows, knownMs, splits.intervalMs));
    const results = joined.results.concat(await this.#runAlone(partsOf(joined.failed)));
    const unwanted = results.filter((one) => !windows.includes(one.window) && !isWanted(one));
    const tooLongMs = minOf([...joined.failed, ...unwanted].map(({ window }) => lengthMs(window)));
    this.#deps.sizes.record(key, totalCost(results), tooLongMs, nowMs);
    return results;
  }

  /** Most queries are small, so each run of windows is tried as one job. Otherwise one window shows what the others cost. */
  async #runUnknown(runs: readonly Job[]): Promise<Round> {
    const tried = await this.#runJobs(runs, true);
    const left = partsOf(tried.failed);
    const typical = typicalWindow(left);
    if (typical === undefined) return tried;
    const probed = await this.#runAlone([typical]);
    const probedMs = jobLengthMs(totalCost(probed), left.length);
    const maxMs = Math.min(probedMs, PROBED_JOINED_MAX * lengthMs(typical));
    const others = left.filter((window) => window !== typical);
    const rest = await this.#runJobs(joinWindows(others, maxMs, this.#parent.splits.intervalMs));
    return { results: tried.results.concat(probed, rest.results), failed: rest.failed };
  }

  async #runAlone(windows: readonly QueryWindow[]): Promise<readonly JobResult[]> {
    return (await this.#runJobs(windows.map((window) => ({ window, parts: [window] })))).results;
  }

  async #runJobs(jobs: readonly Job[], isTrial = false): Promise<Round> {
    const { stats, limits } = this.#parent;
    stats.piecesWanted += partsOf(jobs).length;
    const results = await mapConcurrently(jobs, limits.maxQueryParallelism, (job) =>
      this.#runJob(job, jobs.length, isTrial && job.parts.length > 1),
    );
    return {
      results: results.filter((result) => result !== undefined),
      failed: jobs.filter((_, i) => results[i] === undefined),
    };
  }

  /** Each split respects the memory limit; their combined results must too. */
  count(bytes: number): void {
    const { maxEstimatedMemoryConsumptionPerQueryBytes: bytesMax } = this.#parent.limits;
    this.#resultBytes += bytes;
    if (bytesMax > 0 && this.#resultBytes > bytesMax) throw tooMuchMemory(bytesMax);
  }

  /** Undefined: it is joined, and has failed. */
  async #runJob(job: Job, pieces: number, isTrial: boolean): Promise<JobResult | undefined> {
    const { nowMs, stats, memory, budget, splits } = this.#parent;
    const { window } = job;
    const { startMs, endMs } = splits.planned.window;
    const { readBytesMax } = TRIAL;
    const request = {
      ...splits.planned.request,
      ...window,
      whole: { startMs, endMs, nowMs, pieces, ...(isTrial && { readBytesMax }) },
    };
    const isJoined = job.parts.length > 1;
    const timeoutMs = splits.timeoutMs * (isTrial ? TRIAL.timeShare : 1);
    const deadline = isJoined
      ? new QueryDeadline(timeoutMs, this.#parent.signal, this.#deps.clock)
      : undefined;
    const { signal } = deadline ?? this.#parent;
    let own = newQueryStats();
    const run = async (): Promise<QueryResult> => {
      // A dropped attempt must not count against the limits.
      own = newQueryStats();
      const query = { ...this.#parent, request, signal, stats: own, splits: undefined, isJoined };
      return await this.#deps.next(query);
    };
    let result: QueryResult;
    try {
      result = await memory.receive(run, COPIES);
      deadline?.release();
    } catch (error) {
      // Its other shards may still be running.
      deadline?.close();
      const mayPass = error instanceof OpError && !OUTAGES.has(error.code);
      if (!isJoined || !mayPass || this.#parent.signal.aborted) throw error;
      stats.piecesWanted -= job.parts.length;
      return undefined;
    } finally {
      addChildStats(stats, own);
    }
    const { body, warnings, infos } = result;
    stats.pieces += job.parts.length;
    stats.askedSteps += stepsOf(window);
    stats.askedBytes += body.length;
    this.count(body.length);
    this.bodies.push(body);
    const matrix = await perform(readMatrix(body), budget);
    await memory.reserve(SERIES_BYTES * matrix.length);
    const cost = {
      lengthMs: lengthMs(window),
      chunkBytes: own.fetchedChunkBytes,
      cpuMs: own.cpuMs,
    };
    return { window, matrix, warnings, infos, views: own.views, cost };
  }
}

function partsOf(jobs: readonly Job[]): QueryWindow[] {
  return jobs.flatMap(({ parts }) => parts);
}

function totalCost(results: readonly JobResult[]): RunCost {
  const sum = (name: keyof RunCost): number =>
    results.reduce((total, { cost }) => total + cost[name], 0);
  return { lengthMs: sum("lengthMs"), chunkBytes: sum("chunkBytes"), cpuMs: sum("cpuMs") };
}

export function* mergeSplits(results: readonly SplitResult[]): Work<QueryResult> {
  const sorted = results.toSorted((left, right) => left.window.startMs - right.window.startMs);
  return {
    body: yield* writeMatrix(yield* joinMatrices(sorted.map(({ matrix }) => matrix))),
    warnings: toldNotes(sorted.flatMap(({ warnings }) => warnings)),
    infos: toldNotes(sorted.flatMap(({ infos }) => infos)),
  };
}

export function stepsOf({ startMs, endMs, stepMs }: QueryWindow): number {
  return Math.floor((endMs - startMs) / stepMs) + 1;
}
