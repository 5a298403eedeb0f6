/** Serves remote read and `/federate` with the queue, limits, timeout and threads of queries. */

import { must } from "../../base/assert.ts";
import { OpError } from "../../base/errors.ts";
import type { RequestBudget } from "../../base/work.ts";
import type { Limits } from "../../model/limits.ts";
import { SHIFT_MS_MAX } from "../../model/point-times.ts";
import { tooMuchMemory } from "../../promql/engine/budget.ts";
import type { QueryDeadline } from "../../query/deadline.ts";
import { badData } from "../../query/errors.ts";
import { fetchAll, selectLimits } from "../../query/fetched.ts";
import type { QuerierOptions } from "../../query/options.ts";
import type { ReadResult } from "../../query/service.ts";
import { addSourceRead, type QueryStats } from "../../query/stats.ts";
import { checkQueryLength, earliestMs } from "../../query/window.ts";
import {
  type EncodedSeriesSet,
  emptySeriesSet,
  transferList,
} from "../../storage/encoded-series.ts";
import type { SelectHints } from "../../storage/queryable.ts";
import { isAboutStoredData } from "../../storage/warnings.ts";
import { RESPONSE_TYPES, type ReadQuestion, type ReadRequest } from "../../wire/remote-read.ts";
import type { QuerierDependencies } from "../querier.ts";
import { untilPlaced } from "../query-threads.ts";
import type { ReadJob, ReadJobResult, ReadPart } from "./read-job.ts";

/** A decoded sample takes about 20 bytes, against one or two in a chunk. */
const SAMPLES_MAX = 10_000_000;

const NEWEST_ONLY: SelectHints = { resolutionMaxMs: 0, aggregates: [], newestOnly: true };

export class RemoteReader {
  readonly #options: QuerierOptions;
  readonly #deps: QuerierDependencies;

  constructor(options: QuerierOptions, deps: QuerierDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  async read(
    tenant: string,
    request: ReadRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ): Promise<ReadResult> {
    const { questions, exposition } = request;
    const format = exposition ?? formatOf(request.acceptedTypes);
    const { clock, queue, limits: source } = this.#deps;
    const limits = source.forTenant(tenant);
    for (const { minTimeMs, maxTimeMs } of questions) {
      checkQueryLength(maxTimeMs - Math.max(minTimeMs, earliestMs(limits, clock.nowMs())), limits);
    }
    const read = (deadline: QueryDeadline): Promise<ReadResult> =>
      this.#deps.slicer.withBudget(tenant, deadline, async (budget) => {
        const parts = await this.#partsOf(tenant, request, { deadline, budget }, stats);
        const bytes = await this.#encode(tenant, format, parts, { deadline, budget }, stats);
        return { format: typeof format === "object" ? "exposition" : format, bytes };
      });
    return await queue.run({ tenant, signal, stats }, (deadline) =>
      untilPlaced(() => read(deadline)),
    );
  }

  /** With the labels by which each is to be deduplicated. */
  async #partsOf(
    tenant: string,
    request: ReadRequest,
    within: { readonly deadline: QueryDeadline; readonly budget: RequestBudget },
    stats: QueryStats,
  ): Promise<ReadPart[]> {
    const { limits, pairs } = this.#deps;
    const labelsNow = (): readonly string[] =>
      request.replicaLabels ?? limits.forTenant(tenant).queryReplicaLabels;
    const read = (replicaLabels: readonly string[]): Promise<ReadPart[]> => {
      stats.fetchedSeries = stats.fetchedChunks = stats.fetchedChunkBytes = 0;
      return this.#fetch(
        tenant,
        { ...request, replicaLabels },
        limits.forTenant(tenant),
        within,
        stats,
      );
    };
    const before = labelsNow();
    let parts = await read(before);
    pairs?.note(
      tenant,
      parts.map(({ set }) => set),
    );
    const replicaLabels = labelsNow();
    // The choice of a replica needs more than the newest samples.
    if (request.exposition && before.length === 0 && replicaLabels.length > 0)
      parts = await read(replicaLabels);
    return parts.map((part) => ({ ...part, replicaLabels, showsParts: request.showsParts }));
  }

  async #fetch(
    tenant: string,
    { questions, exposition, policy, replicaLabels = [] }: ReadRequest,
    limits: Limits,
    { deadline, budget }: { readonly deadline: QueryDeadline; readonly budget: RequestBudget },
    stats: QueryStats,
  ): Promise<ReadPart[]> {
    const { clock, queryable } = this.#deps;
    const startMs = clock.monotonicMs();
    const earliest = earliestMs(limits, clock.nowMs());
    const ranges = questions.map((asked) => ({
      ...asked,
      minTimeMs: Math.max(asked.minTimeMs, earliest),
    }));
    const select = async ({ matchers, ...range }: ReadQuestion): Promise<EncodedSeriesSet> => {
      if (range.minTimeMs > range.maxTimeMs) return emptySeriesSet();
      const set = await queryable.select(tenant, {
        ...range,
        // An OTLP point is stored before its end.
        minTimeMs: Math.max(range.minTimeMs - SHIFT_MS_MAX, earliest),
        matchers,
        policy,
        ...(exposition !== undefined && replicaLabels.length === 0 && { hints: NEWEST_ONLY }),
        limits: selectLimits(limits),
        // The protocol has no warnings.
        partial: "refused",
        // Their chunks are sent as they are.
        prefersRaw: true,
        observe: (read) => addSourceRead(stats, read),
        signal: deadline.signal,
        budget,
      });
      const warning = set.warnings?.find((text) => !isAboutStoredData(text));
      if (warning === undefined) return set;
      throw new OpError(
        "unavailable",
        `${exposition === undefined ? "remote read" : "federation"} cannot return a result with a warning: ${warning}`,
      );
    };
    const sets = await deadline.race(fetchAll(ranges, select, { limits, stats, budget }));
    stats.fetchMs = clock.monotonicMs() - startMs;
    return ranges.map(({ minTimeMs, maxTimeMs }, i) => ({
      minTimeMs,
      maxTimeMs,
      set: must(sets[i], "each query has a result"),
    }));
  }

  async #encode(
    tenant: string,
    format: ReadJob["format"],
    parts: readonly ReadPart[],
    { deadline, budget }: { readonly deadline: QueryDeadline; readonly budget: RequestBudget },
    stats: QueryStats,
  ): Promise<Uint8Array> {
    const { clock, threads, limits } = this.#deps;
    const startMs = clock.monotonicMs();
    const samplesMax = Math.min(SAMPLES_MAX, this.#options.samplesMax || SAMPLES_MAX);
    const memoryBytesMax = limits.forTenant(tenant).maxEstimatedMemoryConsumptionPerQueryBytes;
    const job: ReadJob = { kind: "remote-read", format, parts, samplesMax, memoryBytesMax };
    const transferOf = ({ parts }: ReadJob): ArrayBuffer[] =>
      parts.flatMap(({ set }) => transferList(set));
    const within = { budget, signal: deadline.signal, transferOf };
    const result = (await threads.runWithin(tenant, job, within)) as ReadJobResult;
    stats.evaluationMs = clock.monotonicMs() - startMs;
    if (result.ok) {
      stats.decodedSamples = result.samples;
      return result.bytes;
    }
    if (result.code === "max-estimated-memory-consumption-per-query") {
      throw tooMuchMemory(memoryBytesMax);
    }
    // A bug or corrupt data: logged, and hidden from the client.
    if (result.code !== "execution") throw new Error(result.message);
    throw new OpError("execution", result.message);
  }
}

/** The first accepted response type that is supported. */
function formatOf(acceptedTypes: readonly number[]): ReadJob["format"] {
  for (const type of acceptedTypes.length === 0 ? [RESPONSE_TYPES.samples] : acceptedTypes) {
    if (type === RESPONSE_TYPES.samples) return "samples";
    if (type === RESPONSE_TYPES.streamedXorChunks) return "chunks";
  }
  throw badData(
    `server does not support any of the requested response types: [${acceptedTypes.join(" ")}]; supported: SAMPLES, STREAMED_XOR_CHUNKS`,
  );
}
