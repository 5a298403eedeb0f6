/** Reads a quorum of the tenant's ingesters, so results contain every acknowledged sample. */

import { maxOf } from "../../../base/arrays.ts";
import type { Clock } from "../../../base/clock.ts";
import { answerFor } from "../../../http/errors.ts";
import type { LimitsSource } from "../../../model/limits.ts";
import { keptSinceMs } from "../../../model/retention.ts";
import { planReads, type ReadPlan } from "../../../replication/completeness.ts";
import { LatencyTracker } from "../../../replication/latency-tracker.ts";
import {
  type CatchUp,
  type Hedging,
  type QuorumReadOptions,
  type ReadRequest,
  readQuorum,
  readRemaining,
} from "../../../replication/read.ts";
import { stateOf } from "../../../replication/state.ts";
import { extraAheadMs } from "../../../replication/write-quorums.ts";
import type { Member, RingView } from "../../../ring/ring-view.ts";
import type { ShardRequest } from "../../../ring/shuffle-shard.ts";
import type { IngesterReads } from "../../../rpc/ingester.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { type LateSamples, mergeLateSamples } from "../../../storage/late-samples.ts";
import { mergeSeries, mergeTexts } from "../../../storage/merge-answers.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../../../storage/queryable.ts";
import type { IngesterReadMetrics } from "../../metrics.ts";
import { ringLookBackMs } from "./complete-since.ts";
import { mergeReplicas, replicaRequest } from "./merge-replicas.ts";

export interface IngesterQueryableOptions extends QuorumReadOptions {
  /** False: read all ingesters, not only the tenant's shard. */
  readonly shuffleShardingEnabled: boolean;
  /** Also read past members of the tenant's shard; query_ingesters_within and the ingesters' retention can lengthen it. */
  readonly lookBackMs: number;
  /** The in-process ingester and the local zone are preferred. "": none. */
  readonly localInstanceId: string;
  readonly localZone: string;
}

export const INGESTER_QUERYABLE_DEFAULTS: IngesterQueryableOptions = {
  shuffleShardingEnabled: true,
  lookBackMs: 13 * 3600_000,
  // Mimir's 3 s looks like an outage on a dashboard. A select normally takes milliseconds, and a
  // hedge costs only one more.
  hedgingDelayMs: 500,
  minimizeRequests: true,
  localInstanceId: "",
  localZone: "",
};

export interface IngesterQueryableDependencies {
  readonly ring: { readonly view: RingView; shard(request: ShardRequest): RingView };
  /** Called for each request; throwing counts as a failure of the member. */
  readonly clientFor: (member: Member) => IngesterReads;
  readonly catchUpWith?: CatchUp;
  /** Whether gossip suspects the ingester or has declared it dead. */
  readonly isUnreachable?: (instanceId: string) => boolean;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly metrics: IngesterReadMetrics;
}

/** For the remaining replicas, beyond twice the time that the quorum took. */
const VOTE_WAIT_MS = 1_000;

/** By then the bucket index lists what a departed ingester has flushed, which invalidates cached results too. */
const LOSS_INDEXED_MS = 24 * 3_600_000;

interface Read {
  readonly tenant: string;
  /** Mimir's method name, for the metric. */
  readonly method: string;
  readonly signal: AbortSignal | undefined;
  readonly minTimeMs?: number;
}

interface Results<Result> {
  readonly results: readonly Result[];
  /** Only one ingester was read, so there is nothing to merge. */
  readonly isAlone: boolean;
  /** Why the result may be incomplete. */
  readonly warning: string | undefined;
  /** Adds the results of the ingesters that the quorum did not need, if there are any. */
  readonly readAll: (() => Promise<readonly Result[]>) | undefined;
}

/** `isAlone`: no other ingester gets the same request. */
type IngesterCall<Result> = (
  source: IngesterReads,
  signal: AbortSignal,
  isAlone: boolean,
) => Promise<Result>;

export class IngesterQueryable implements IngesterReads {
  readonly #options: IngesterQueryableOptions;
  readonly #deps: IngesterQueryableDependencies;
  readonly #latencies: LatencyTracker;

  constructor(
    options: Partial<IngesterQueryableOptions>,
    dependencies: IngesterQueryableDependencies,
  ) {
    this.#options = { ...INGESTER_QUERYABLE_DEFAULTS, ...options };
    this.#deps = dependencies;
    this.#latencies = new LatencyTracker(dependencies.clock);
  }

  async select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    const forReplica = replicaRequest(request);
    const read = { tenant, method: "Distributor.QueryStream", ...boundsOf(request) };
    const { results, isAlone, warning, readAll } = await this.#read(read, (source, signal, alone) =>
      source.select(tenant, { ...(alone ? request : forReplica), signal }),
    );
    const [only] = results;
    const set =
      isAlone && only !== undefined ? only : await mergeReplicas(results, request, readAll);
    return warning === undefined ? set : { ...set, warnings: [warning, ...(set.warnings ?? [])] };
  }

  async labelNames(tenant: string, request: LabelsRequest): Promise<string[]> {
    const read = { tenant, method: "Distributor.LabelNames", ...boundsOf(request) };
    const { results, warning } = await this.#read(read, (source, signal) =>
      source.labelNames(tenant, { ...request, signal }),
    );
    if (warning !== undefined) request.warn?.(warning);
    return mergeTexts(results, request);
  }

  async labelValues(tenant: string, name: string, request: LabelsRequest): Promise<string[]> {
    const read = { tenant, method: "Distributor.LabelValues", ...boundsOf(request) };
    const { results, warning } = await this.#read(read, (source, signal) =>
      source.labelValues(tenant, name, { ...request, signal }),
    );
    if (warning !== undefined) request.warn?.(warning);
    return mergeTexts(results, request);
  }

  async series(tenant: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    const read = { tenant, method: "Distributor.MetricsForLabelMatchers", ...boundsOf(request) };
    const { results, warning } = await this.#read(read, (source, signal) =>
      source.series(tenant, { ...request, signal }),
    );
    if (warning !== undefined) request.warn?.(warning);
    return mergeSeries(results, request);
  }

  async lateSamples(tenant: string, signal?: AbortSignal): Promise<LateSamples> {
    const read = { tenant, method: "Distributor.LateSamples", signal };
    const { results, warning } = await this.#read(read, (source, ending) =>
      source.lateSamples(tenant, ending),
    );
    const merged = mergeLateSamples(results);
    const nowMs = this.#deps.clock.nowMs();
    // An ingester that did not respond, or has left, may know of more late samples.
    if (warning !== undefined) return { ...merged, knownSinceMs: nowMs, isIncomplete: true };
    const { lastLossMs, members, minSuccess } = this.#deps.ring.shard({ tenant, size: 0 });
    // So may a single process outside the ring.
    const writtenMs = members.map(({ instance }) =>
      Math.min(nowMs, stateOf(instance).absentDisks?.untilMs ?? -Infinity),
    );
    const knownSinceMs = maxOf([merged.knownSinceMs, lastLossMs, ...writtenMs]);
    // An only replica takes its record along, and its samples may have been of any age.
    const isIncomplete = minSuccess === 1 && lastLossMs > nowMs - LOSS_INDEXED_MS;
    return { ...merged, knownSinceMs, ...(isIncomplete && { isIncomplete }) };
  }

  async #read<Result>(read: Read, call: IngesterCall<Result>): Promise<Results<Result>> {
    const { clock, metrics, catchUpWith, clientFor } = this.#deps;
    const { method, tenant } = read;
    const startMs = clock.monotonicMs();
    let status = 200;
    try {
      const request: ReadRequest<Result> = {
        plan: () => this.#planOf(read),
        call: (member, signal, alone) => call(clientFor(member), signal, alone),
        signal: read.signal,
      };
      const found = await readQuorum(request, {
        clock,
        catchUpWith,
        hedging: this.#hedging(tenant),
      });
      const { plan, results, isAlone, stale, incomplete } = found;
      const waitMs = VOTE_WAIT_MS + 2 * (clock.monotonicMs() - startMs);
      const readAll =
        results.size < plan.ask.length
          ? () => readRemaining(found, request, clock, waitMs)
          : undefined;
      return { results: [...results.values()], isAlone, warning: stale ?? incomplete, readAll };
    } catch (error) {
      ({ status } = answerFor(error));
      throw error;
    } finally {
      const seconds = (clock.monotonicMs() - startMs) / 1000;
      metrics.readDuration.observe({ method, status_code: String(status) }, seconds);
    }
  }

  #hedging(tenant: string): Hedging {
    const { metrics, ring, isUnreachable } = this.#deps;
    return {
      ...this.#options,
      latencies: this.#latencies,
      isLocal: (member) => this.#isLocal(member),
      onRequest: (reason) => metrics.requests.inc({ reason }),
      healthOf: ({ instance: { id } }) => {
        const { members } = ring.shard({ tenant, size: 0 });
        if (members.some((one) => one.instance.id === id && !one.isAlive)) return "unhealthy";
        return isUnreachable?.(id) === true ? "suspected" : "healthy";
      },
    };
  }

  #planOf({ tenant, minTimeMs }: Read): ReadPlan {
    const { shuffleShardingEnabled, lookBackMs: keptMs } = this.#options;
    const limits = this.#deps.limits.forTenant(tenant);
    const { ingestionTenantShardSize, queryIngestersWithinMs } = limits;
    const nowMs = this.#deps.clock.nowMs();
    const lookBackMs = ringLookBackMs(
      this.#deps.ring.view,
      Math.max(keptMs, queryIngestersWithinMs),
    );
    const view = this.#deps.ring.shard({
      tenant,
      size: shuffleShardingEnabled ? ingestionTenantShardSize : 0,
      lookBack: { nowMs, lookBackMs },
    });
    const fromMs = Math.max(minTimeMs ?? 0, keptSinceMs(this.#deps.limits, tenant, nowMs));
    return planReads(view, nowMs - lookBackMs, fromMs - extraAheadMs(limits));
  }

  #isLocal({ instance }: Member): boolean {
    const { localInstanceId, localZone } = this.#options;
    if (localInstanceId !== "" && instance.id === localInstanceId) return true;
    return localZone !== "" && instance.zone === localZone;
  }
}

function boundsOf({ signal, minTimeMs }: Pick<SelectRequest, "signal" | "minTimeMs">): Pick<
  Read,
  "signal"
> & {
  readonly minTimeMs: number;
} {
  return { signal, minTimeMs };
}
