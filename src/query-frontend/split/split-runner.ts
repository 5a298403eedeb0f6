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

export class SplitRunner {
  readonly #parent: FrontendQuery;
  readonly #planned: PlannedQuery;
  readonly #next: Handler;
  #resultBytes = 0;
  /** What the matrices of the results are views of. */
  readonly bodies: Uint8Array[] = [];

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
  count(bytes: number): void {
    const { maxEstimatedMemoryConsumptionPerQueryBytes: bytesMax } = this.#parent.limits;
    this.#resultBytes += bytes;
    if (bytesMax > 0 && this.#resultBytes > bytesMax) throw tooMuchMemory(bytesMax);
  }

  async #runOne(
    window: QueryWindow,
    pieces: number,
  ): Promise<SplitResult & { readonly decodedSamples: number }> {
    const { nowMs, stats, memory, share } = this.#parent;
    const { startMs, endMs } = this.#planned.window;
    const request = {
      ...this.#planned.request,
      ...window,
      whole: { startMs, endMs, nowMs, pieces },
    };
    let own = newQueryStats();
    const run = async (): Promise<QueryResult> => {
      // A dropped attempt must not count against the limits.
      own = newQueryStats();
      return await this.#next({ ...this.#parent, request, stats: own, splits: undefined });
    };
    try {
      const { body, warnings, infos } = await memory.receive(run, COPIES);
      stats.askedBytes += body.length;
      this.count(body.length);
      this.bodies.push(body);
      const { decodedSamples, views } = own;
      const matrix = await perform(readMatrix(body), share);
      await memory.reserve(SERIES_BYTES * matrix.length);
      return { window, matrix, warnings, infos, views, decodedSamples };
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
