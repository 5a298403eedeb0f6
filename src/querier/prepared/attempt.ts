/** One request's try at a program: what its tenant's limits allow, and what it has read. */
import { Buffer } from "node:buffer";
import type { ProgramRun } from "../../kernel/host/program-kernel.ts";
import { blockField, type RowBlock } from "../../kernel/host/row-block.ts";
import { BLOCK_CHUNK_BYTES, BLOCK_CHUNKS, BLOCK_SERIES } from "../../kernel/layout/program.ts";
import { type LabelPolicy, policyKey } from "../../model/label-policy.ts";
import type { Limits } from "../../model/limits.ts";
import { SHIFT_MS_MAX } from "../../model/point-times.ts";
import { queryGrid } from "../../promql/plan/grid.ts";
import type { Program } from "../../promql/prepared/compile.ts";
import type { ProgramResult } from "../../promql/prepared/run.ts";
import type { QuerierOptions } from "../../query/options.ts";
import type { QueryRequest } from "../../query/service.ts";
import type { QueryStats } from "../../query/stats.ts";
import { alignWindow, earliestMs } from "../../query/window.ts";
import type { RowsRequest } from "../../storage/direct-source.ts";
import { JSON_OPERATORS, SMALL } from "../small-evaluations.ts";
import type { Preparation, Prepared, ProgramRead } from "./preparations.ts";

const QUERY_LENGTH_MAX = 16_384;
/** A small run has no deadline, so a shorter timeout is left to the ordinary path. */
const TIMEOUT_MIN_MS = 1000;
/** Beyond this, times lose their precision when an offset is added. */
const TIME_MAX_MS = 2 ** 50;

/** A streamed evaluation counts at most this many times what a program holds, because operators copy their inputs and results. */
const STREAMED_FACTOR = 4;
/** It counts this much for a series, a sample, and for itself. */
const STREAMED_BYTES = { row: 1000, cell: 9, query: 2 ** 16 };

export class Attempt {
  readonly tenant: string;
  readonly query: string;
  readonly policy: LabelPolicy | undefined;
  readonly limits: Limits;
  readonly isTyped: boolean;
  readonly lookbackMs: number;
  /** It names the preparation among the tenant's. */
  readonly key: string;
  readonly startMs: number;
  readonly stepMs: number;
  readonly steps: number;
  readonly #endMs: number;
  readonly #earliestMs: number;
  readonly #samplesMax: number;
  #series = 0;
  #chunks = 0;
  #chunkBytes = 0;

  /** Returns undefined for a request that programs never serve. */
  static of(
    tenant: string,
    original: QueryRequest,
    limits: Limits,
    options: QuerierOptions,
    nowMs: number,
    isTyped: boolean,
  ): Attempt | undefined {
    const request = alignWindow(original, limits);
    const { query, startMs, endMs, stepMs, timeoutMs = Infinity } = request;
    const sizeMaxBytes = limits.maxQueryExpressionSizeBytes;
    const isPlain =
      (request.replicaLabels ?? limits.queryReplicaLabels).length === 0 &&
      query.length <= QUERY_LENGTH_MAX &&
      (sizeMaxBytes <= 0 || Buffer.byteLength(query) <= sizeMaxBytes) &&
      Math.min(timeoutMs, options.timeoutMs) >= TIMEOUT_MIN_MS &&
      Math.max(-startMs, endMs) <= TIME_MAX_MS &&
      // A range query of one step reads like an instant query.
      endMs - startMs >= stepMs;
    return isPlain ? new Attempt(tenant, request, limits, options, nowMs, isTyped) : undefined;
  }

  private constructor(
    tenant: string,
    request: QueryRequest,
    limits: Limits,
    options: QuerierOptions,
    nowMs: number,
    isTyped: boolean,
  ) {
    const { query, policy, startMs, endMs, stepMs, lookbackMs = options.lookbackMs } = request;
    this.tenant = tenant;
    this.query = query;
    this.policy = policy;
    this.limits = limits;
    this.isTyped = isTyped;
    this.lookbackMs = lookbackMs;
    const kind = isTyped ? "rule" : stepMs === 0 ? "instant" : "range";
    // Joining copies the text: a slice of a request would keep the whole request in memory.
    this.key = [kind, lookbackMs, policyKey(policy), query].join("\n");
    this.startMs = startMs;
    this.stepMs = stepMs;
    this.steps = queryGrid(startMs, endMs, stepMs).count;
    this.#endMs = endMs;
    this.#earliestMs = earliestMs(limits, nowMs);
    this.#samplesMax = options.samplesMax || Infinity;
  }

  /** An ordinary read begins earlier by the shift of OTLP points, and limits must count the same chunks. */
  minTimeMs({ fromMs }: Pick<ProgramRead, "fromMs">): number {
    return this.startMs + fromMs - SHIFT_MS_MAX;
  }

  /** Whether the limits on lookback and length would leave the query as it is. */
  isInRange(preparation: Preparation): boolean {
    const { maxTotalQueryLengthMs: totalMs, maxPartialQueryLengthMs: partialMs } = this.limits;
    let lengthMs = this.#endMs - this.startMs;
    if (this.stepMs === 0)
      for (const { fromMs, toMs } of preparation.reads)
        lengthMs = Math.max(lengthMs, toMs - fromMs);
    return (
      Math.min(this.startMs, this.minTimeMs(preparation)) >= this.#earliestMs &&
      lengthMs <= Math.min(totalMs || Infinity, partialMs || Infinity)
    );
  }

  rowsRequest(
    read: ProgramRead,
    { series, closed }: Pick<Prepared, "series" | "closed">,
    index: number,
  ): RowsRequest {
    return {
      minTimeMs: this.minTimeMs(read),
      maxTimeMs: this.startMs + (this.steps - 1) * this.stepMs + read.toMs,
      newestOnly: read.newestOnly,
      series: series[index]!,
      closed: closed[index]!,
    };
  }

  /** Counts a block, and tells whether the query is still within the limits on what it fetches. */
  admit(words: Uint32Array): boolean {
    const { limits } = this;
    this.#series += blockField(words, BLOCK_SERIES);
    this.#chunks += blockField(words, BLOCK_CHUNKS);
    this.#chunkBytes += blockField(words, BLOCK_CHUNK_BYTES);
    return (
      this.#series <= (limits.maxFetchedSeriesPerQuery || Infinity) &&
      this.#chunks <= (limits.maxFetchedChunksPerQuery || Infinity) &&
      this.#chunkBytes <= (limits.maxFetchedChunkBytesPerQuery || Infinity)
    );
  }

  /** Whether the main thread may run it, over what has been read so far. */
  isSmall({ program, samples }: Prepared): boolean {
    const rows = program.visitedRows + (this.isTyped ? 0 : JSON_OPERATORS * program.resultRows);
    return (
      (rows + 1) * this.steps <= SMALL.cells &&
      program.visitedRows <= SMALL.programRows &&
      program.code.length <= SMALL.inputBytes &&
      samples <= SMALL.samples &&
      this.#chunkBytes <= SMALL.inputBytes
    );
  }

  runOver(blocks: readonly (readonly RowBlock[])[], visitsMax: number): ProgramRun {
    const { startMs, stepMs, steps, isTyped } = this;
    return { blocks, startMs, stepMs, steps, isTyped, visitsMax };
  }

  /** Whether a streamed evaluation would stay within the limits on samples and memory. */
  mayHold({ heldRows }: Program, resultBytes: number): boolean {
    const cells = (heldRows + 1) * this.steps;
    const { row, cell, query } = STREAMED_BYTES;
    const bytes = query + row * heldRows + cell * cells + resultBytes;
    const bytesMax = this.limits.maxEstimatedMemoryConsumptionPerQueryBytes || Infinity;
    // A set has its chunks in their frames, and with the gaps between them.
    const inputBytes = 2 * (this.#chunkBytes + 32 * this.#chunks);
    return (
      STREAMED_FACTOR * cells <= this.#samplesMax &&
      STREAMED_FACTOR * bytes + inputBytes <= bytesMax
    );
  }

  report(stats: QueryStats, { decodedSamples, cells }: ProgramResult): void {
    stats.stage = "expression evaluation";
    stats.fetchedSeries = stats.fromIngesters.series = this.#series;
    stats.fetchedChunks = stats.fromIngesters.chunks = this.#chunks;
    stats.fetchedChunkBytes = stats.fromIngesters.chunkBytes = this.#chunkBytes;
    stats.decodedSamples = decodedSamples;
    stats.peakSamples = cells;
  }
}
