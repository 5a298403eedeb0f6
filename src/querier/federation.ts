/**
 * `X-Scope-OrgID: a|b`: reads over several tenants at once. Their series come together with the label `__tenant_id__`, by which a query can
 * choose and group. Storage never hears of such a name: each tenant is asked by itself, within its own limits of time.
 */
import { maxOf, minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import type { Limits, LimitsSource, QueryLimits } from "../model/limits.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import { type SeriesStore, withExternalLabels } from "../storage/external-labels.ts";
import { mergeSelected, mergeSeries, mergeTexts } from "../storage/merge-answers.ts";
import type {
  LabelsRequest,
  Queryable,
  SelectRequest,
  SeriesRequest,
} from "../storage/queryable.ts";
import type { SeriesShard } from "../storage/series-shard.ts";
import { earliestMs } from "./query-window.ts";

const TENANT_LABEL = "__tenant_id__";
const SEPARATOR = "|";

/** Tenants that are asked at a time for one request. */
const CONCURRENT_MAX = 16;

export function tenantsOf(name: string): readonly string[] {
  return name.split(SEPARATOR);
}

export function isFederated(name: string): boolean {
  return name.includes(SEPARATOR);
}

export interface FederationDependencies {
  readonly source: Queryable;
  /** Of single tenants. */
  readonly limits: LimitsSource;
  readonly clock: Clock;
}

export class FederatedQueryable implements Queryable {
  readonly #deps: FederationDependencies;

  constructor(dependencies: FederationDependencies) {
    this.#deps = dependencies;
  }

  async select(name: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    if (!isFederated(name)) return await this.#deps.source.select(name, request);
    const { shard, ...allShards } = request;
    const sets = await this.#ask(name, allShards, (store, own) => store.select(own), shard);
    return mergeSelected(sets, request.limits);
  }

  async labelNames(name: string, request: LabelsRequest): Promise<string[]> {
    if (!isFederated(name)) return await this.#deps.source.labelNames(name, request);
    return mergeTexts(
      await this.#ask(name, request, (store, own) => store.labelNames(own)),
      request,
    );
  }

  async labelValues(name: string, label: string, request: LabelsRequest): Promise<string[]> {
    if (!isFederated(name)) return await this.#deps.source.labelValues(name, label, request);
    const lists = await this.#ask(name, request, (store, own) => store.labelValues(label, own));
    return mergeTexts(lists, request);
  }

  async series(name: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    if (!isFederated(name)) return await this.#deps.source.series(name, request);
    return mergeSeries(await this.#ask(name, request, (store, own) => store.series(own)), request);
  }

  /** Answers of those tenants whose max_query_lookback reaches into the time that is asked for. */
  async #ask<Request extends { readonly minTimeMs: number; readonly maxTimeMs: number }, Answer>(
    name: string,
    request: Request,
    question: (store: SeriesStore, request: Request) => Promise<Answer>,
    shard?: SeriesShard,
  ): Promise<Answer[]> {
    const { limits, clock } = this.#deps;
    const left = tenantsOf(name)
      .map((tenant) => {
        const earliest = earliestMs(limits.forTenant(tenant), clock.nowMs());
        return { tenant, minTimeMs: Math.max(request.minTimeMs, earliest) };
      })
      .filter(({ minTimeMs }) => minTimeMs <= request.maxTimeMs)
      .values();
    const answers: Answer[] = [];
    // All take from the same iterator.
    const ask = async (): Promise<void> => {
      for (const { tenant, minTimeMs } of left) {
        answers.push(await question(this.#storeOf(tenant, shard), { ...request, minTimeMs }));
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_MAX }, ask));
    return answers;
  }

  /** No two tenants have a series together, so each can choose by the labels that it has itself. */
  #storeOf(tenant: string, shard: SeriesShard | undefined): SeriesStore {
    const { source } = this.#deps;
    const store: SeriesStore = {
      select: (request) => source.select(tenant, { ...request, shard }),
      labelNames: (request) => source.labelNames(tenant, request),
      labelValues: (label, request) => source.labelValues(tenant, label, request),
      series: (request) => source.series(tenant, request),
    };
    return withExternalLabels(store, { [TENANT_LABEL]: tenant });
  }
}

/** Of these the smallest that is not 0 (unlimited) counts. */
const SMALLEST = [
  "maxFetchedSeriesPerQuery",
  "maxFetchedChunksPerQuery",
  "maxFetchedChunkBytesPerQuery",
  "maxEstimatedMemoryConsumptionPerQueryBytes",
  "maxTotalQueryLengthMs",
  "maxPartialQueryLengthMs",
  "maxQueryExpressionSizeBytes",
  "maxLabelsQueryLengthMs",
  "maxQueriersPerTenant",
] as const satisfies readonly (keyof QueryLimits)[];

/** Limits for several tenants are such that no tenant's query may do more than it could alone. */
export function federatedLimits(source: LimitsSource): LimitsSource {
  return {
    forTenant: (name) => {
      if (!isFederated(name)) return source.forTenant(name);
      return combined(tenantsOf(name).map((tenant) => source.forTenant(tenant)));
    },
    get version() {
      return source.version;
    },
  };
}

function combined(all: readonly Limits[]): Limits {
  const [first] = all as [Limits, ...Limits[]];
  const smallest = (values: readonly number[]): number => {
    const limited = values.filter((value) => value > 0);
    return limited.length === 0 ? 0 : minOf(limited);
  };
  const lookbacks = all.map((limits) => limits.maxQueryLookbackMs);
  // As time passes, samples of one tenant after the other go out of reach.
  const isSteady = new Set(lookbacks).size === 1;
  const keptMs = (ttlOf: (limits: Limits) => number): number =>
    isSteady ? minOf(all.map(ttlOf)) : 0;
  const resolutions = new Set(all.map((limits) => limits.queryMaxSourceResolution));
  return {
    ...first,
    ...Object.fromEntries(SMALLEST.map((key) => [key, smallest(all.map((one) => one[key]))])),
    // FederatedQueryable keeps to that of each tenant.
    maxQueryLookbackMs: lookbacks.includes(0) ? 0 : maxOf(lookbacks),
    maxCacheFreshnessMs: maxOf(all.map((limits) => limits.maxCacheFreshnessMs)),
    outOfOrderTimeWindowMs: maxOf(all.map((limits) => limits.outOfOrderTimeWindowMs)),
    resultsCacheTtlMs: keptMs((limits) => limits.resultsCacheTtlMs),
    resultsCacheTtlForLabelsQueryMs: keptMs((limits) => limits.resultsCacheTtlForLabelsQueryMs),
    blockedQueries: all.flatMap((limits) => limits.blockedQueries),
    alignQueriesWithStep: all.every((limits) => limits.alignQueriesWithStep),
    queryPartialResponse: all.every((limits) => limits.queryPartialResponse),
    queryMaxSourceResolution: resolutions.size === 1 ? first.queryMaxSourceResolution : "auto",
    queryReplicaLabels: common(all.map((limits) => limits.queryReplicaLabels)),
    enabledPromqlExperimentalFunctions: allowedFunctions(all),
  };
}

function allowedFunctions(all: readonly Limits[]): readonly string[] {
  const lists = all.map((limits) => limits.enabledPromqlExperimentalFunctions);
  const restricted = lists.filter((names) => !names.includes("all"));
  return restricted.length === 0 ? ["all"] : common(restricted);
}

function common(lists: readonly (readonly string[])[]): readonly string[] {
  const [first = [], ...others] = lists;
  return first.filter((name) => others.every((names) => names.includes(name)));
}
