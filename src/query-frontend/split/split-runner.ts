/** Runs windows of one range query as queries of their own, and merges their results. */
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { perform, type Work } from "../../base/work.ts";
import { toldNotes } from "../../promql/engine/annotations.ts";
import { tooMuchMemory } from "../../promql/engine/budget.ts";
import type { PlannedQuery } from "../../query/planned-query.ts";
import type { QueryResult } from "../../query/service.ts";
import { addChildStats, newQueryStats } from "../../query/stats.ts";
import type { QueryWindow } from "../../query/window.ts";
import type { FrontendQuery, Handler } from "../stage.ts";
import { joinWindows, typicalWindow } from "./join-windows.ts";
import { joinMatrices, type MatrixText, readMatrix, writeMatrix } from "./matrix-text.ts";

/** Fewer windows than this run at once, without a probe. */
const PROBED_WINDOWS_MIN = 4;

export interface SplitResult {
  readonly window: QueryWindow;
  readonly matrix: MatrixText;
  readonly warnings: readonly string[];
  readonly infos: readonly string[];
}

export class SplitRunner {
  readonly #parent: FrontendQuery;
  readonly #planned: PlannedQuery;
  readonly #next: Handler;
  #resultBytes = 0;

  constructor(parent: FrontendQuery, planned: PlannedQuery, next: Handler) {
    this.#parent = parent;
    this.#planned = planned;
    this.#next = next;
  }

  /** Runs one window first, and joins neighbouring ones if it had little to read. */
  async runJoined(windows: readonly QueryWindow[]): Promise<SplitResult[]> {
    const typical = typicalWindow(windows);
    if (typical === undefined || windows.length < PROBED_WINDOWS_MIN)
      return await this.run(windows);
    const probe = await this.#runOne(typical, 1);
    const others = windows.filter((window) => window !== typical);
    return [probe, ...(await this.run(joinWindows(others, typical, probe.decodedSamples)))];
  }

  async run(windows: readonly QueryWindow[]): Promise<SplitResult[]> {
    const { stats, limits } = this.#parent;
    stats.piecesWanted += windows.length;
    return await mapConcurrently(windows, limits.maxQueryParallelism, (window) =>
      this.#runOne(window, windows.length),
    );
  }

  /** Each split respects the memory limit; their combined results must too. */
  reserve(bytes: number): void {
    const { maxEstimatedMemoryConsumptionPerQueryBytes: bytesMax } = this.#parent.limits;
    this.#resultBytes += bytes;
    if (bytesMax > 0 && this.#resultBytes > bytesMax) throw tooMuchMemory(bytesMax);
  }

  async #runOne(
    window: QueryWindow,
    pieces: number,
  ): Promise<SplitResult & { readonly decodedSamples: number }> {
    const { nowMs, stats } = this.#parent;
    const { startMs, endMs } = this.#planned.window;
    const request = {
      ...this.#planned.request,
      ...window,
      whole: { startMs, endMs, nowMs, pieces },
    };
    const own = newQueryStats();
    try {
      const { body, warnings, infos } = await this.#next({
        ...this.#parent,
        request,
        stats: own,
        splits: undefined,
      });
      stats.askedBytes += body.length;
      this.reserve(body.length);
      const { decodedSamples } = own;
      const matrix = await perform(readMatrix(body), this.#parent.share);
      return { window, matrix, warnings, infos, decodedSamples };
    } finally {
      addChildStats(stats, own);
      stats.pieces++;
      stats.askedSteps += stepsOf(window);
    }
  }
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
