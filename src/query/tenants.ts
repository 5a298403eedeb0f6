/** Federated tenant names (`a|b`) and their limits. */

import { maxOf, minOf } from "../base/arrays.ts";
import type { Limits, LimitsSource, QueryLimits } from "../model/limits.ts";
import { replicaLabelOf } from "../model/replica-labels.ts";
import { enabledExperiments } from "./experiments.ts";

const SEPARATOR = "|";

export function tenantsOf(name: string): readonly string[] {
  return [...new Set(name.split(SEPARATOR))];
}

/** For people: a single tenant is named twice to be federated, and shown once. */
export function shownTenant(name: string): string {
  return isFederated(name) ? tenantsOf(name).join(SEPARATOR) : name;
}

export function isFederated(name: string): boolean {
  return name.includes(SEPARATOR);
}

/** Limits for which the smallest value other than 0 (unlimited) applies. */
const SMALLEST = [
  "maxFetchedSeriesPerQuery",
  "maxFetchedChunksPerQuery",
  "maxFetchedChunkBytesPerQuery",
  "maxFetchedExemplarsPerQuery",
  "maxEstimatedMemoryConsumptionPerQueryBytes",
  "maxTotalQueryLengthMs",
  "maxPartialQueryLengthMs",
  "maxQueryExpressionSizeBytes",
  "maxLabelsQueryLengthMs",
  "maxQueriersPerTenant",
] as const satisfies readonly (keyof QueryLimits)[];

/** A federated query may do no more than any of its tenants could alone. */
export function federatedLimits(source: LimitsSource): LimitsSource {
  return {
    forTenant: (name) => {
      if (!isFederated(name)) return source.forTenant(name);
      return combined(tenantsOf(name), source);
    },
    get version() {
      return source.version;
    },
  };
}

function combined(tenants: readonly string[], source: LimitsSource): Limits {
  const all = tenants.map((tenant) => source.forTenant(tenant));
  const replicaLabels = common(all.map((limits) => limits.queryReplicaLabels));
  const ownReplicaLabels = tenants.flatMap((tenant) =>
    source
      .forTenant(tenant)
      .queryReplicaLabels.filter((name) => !replicaLabels.includes(name))
      .map((name) => replicaLabelOf(tenant, name)),
  );
  const [first] = all as [Limits, ...Limits[]];
  const smallest = (values: readonly number[]): number => {
    const limited = values.filter((value) => value > 0);
    return limited.length === 0 ? 0 : minOf(limited);
  };
  const lookbacks = all.map((limits) => limits.maxQueryLookbackMs);
  // With different lookback limits, results change as time passes and cannot be cached.
  const isSteady = new Set(lookbacks).size === 1;
  const ttlMs = (ttlOf: (limits: Limits) => number): number =>
    isSteady ? minOf(all.map(ttlOf)) : 0;
  const resolutions = new Set(all.map((limits) => limits.queryMaxSourceResolution));
  return {
    ...first,
    ...Object.fromEntries(SMALLEST.map((key) => [key, smallest(all.map((one) => one[key]))])),
    // FederatedQueryable enforces each tenant's own.
    maxQueryLookbackMs: lookbacks.includes(0) ? 0 : maxOf(lookbacks),
    maxCacheFreshnessMs: maxOf(all.map((limits) => limits.maxCacheFreshnessMs)),
    outOfOrderTimeWindowMs: maxOf(all.map((limits) => limits.outOfOrderTimeWindowMs)),
    resultsCacheTtlMs: ttlMs((limits) => limits.resultsCacheTtlMs),
    resultsCacheTtlForLabelsQueryMs: ttlMs((limits) => limits.resultsCacheTtlForLabelsQueryMs),
    blockedQueries: all.flatMap((limits) => limits.blockedQueries),
    alignQueriesWithStep: all.every((limits) => limits.alignQueriesWithStep),
    queryPartialResponse: all.every((limits) => limits.queryPartialResponse),
    queryMaxSourceResolution: resolutions.size === 1 ? first.queryMaxSourceResolution : "auto",
    queryReplicaLabels: replicaLabels.concat(ownReplicaLabels),
    enabledPromqlExperimentalFunctions: allowedFunctions(all),
    // They are among those above.
    enabledPromqlExtendedRangeSelectors: [],
  };
}

function allowedFunctions(all: readonly Limits[]): readonly string[] {
  const lists = all.map(enabledExperiments);
  const restricted = lists.filter((names) => !names.includes("all"));
  return restricted.length === 0 ? ["all"] : common(restricted);
}

function common(lists: readonly (readonly string[])[]): readonly string[] {
  const [first = [], ...others] = lists;
  return first.filter((name) => others.every((names) => names.includes(name)));
}

/** Tests whether each tenant of a query is among `own`. Undefined stands for all tenants. */
export function ownsAll(own: readonly string[] | undefined): (tenant: string) => boolean {
  if (own === undefined) return () => true;
  const names = new Set(own);
  return (tenant) => tenant.split("|").every((name) => names.has(name));
}
