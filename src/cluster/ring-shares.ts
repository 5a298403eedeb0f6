/** What a member's part of the whole is: limits that hold for a cluster are shared out by the ring. */
import type { Clock } from "../base/clock.ts";
import type { Config } from "../config/config.ts";
import type { SharedUse } from "../distributor/rate-shares.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import type { IngesterRing } from "../querier/sources/ingesters/every-ingester.ts";
import { allLosses } from "../replication/losses.ts";
import type { RingMember } from "../replication/ring-member.ts";
import { stateOf } from "../replication/state.ts";
import { ANY_TENANT, mayHoldTenant, tenantFilter } from "../replication/tenant-filter.ts";
import { type RingView, takesWrites } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import type { AppendLimits } from "../tsdb/head/head.ts";
import type { Rings } from "./rings.ts";

/**
 * Series that one ingester may hold of a tenant, so that all of them together hold the tenant's limit, each series as often
 * as it is replicated. 0 is no limit.
 */
export function localSeriesMax(limits: Limits, ring: RingWatch, tenant: string): number {
  return localShare(limits.maxGlobalSeriesPerUser, limits, ring, tenant);
}

/** The same share of any cluster-wide limit of the tenant. */
export function localShare(
  globalMax: number,
  limits: Limits,
  ring: RingWatch,
  tenant: string,
): number {
  const size = limits.ingestionTenantShardSize;
  const { replicationFactor } = ring.view.options;
  const writers = ring.shard({ tenant, size }).members.filter(takesWrites).length;
  if (globalMax === 0 || writers <= replicationFactor) return globalMax;
  return Math.ceil((globalMax * replicationFactor) / writers);
}

/** The shard that a tenant is written to; without a tenant, the whole ring. */
export function tenantViews(ring: RingWatch, limits: LimitsSource): (tenant?: string) => RingView {
  return (tenant) =>
    tenant === undefined
      ? ring.view
      : ring.shard({ tenant, size: limits.forTenant(tenant).ingestionTenantShardSize });
}

export function statisticsRing(rings: Rings, limits: LimitsSource, clock: Clock): IngesterRing {
  return {
    view: tenantViews(rings.ingester, limits),
    clock,
    retainedSinceMs: () => rings.ingester.retainedSinceMs,
    losses: () => allLosses(rings.ingester.descriptor),
    catchUpWith: (id) => rings.catchUp.with(id),
  };
}

/** The same share of `max_global_series_per_metric`. */
export function localMetricLimit(
  limits: Limits,
  ring: RingWatch,
  tenant: string,
  { ignoreSeriesLimitForMetricNames: exempt }: Config["ingester"],
): AppendLimits["perMetric"] {
  const { maxGlobalSeriesPerMetric: globalMax } = limits;
  if (globalMax === 0) return undefined;
  const seriesMax = localShare(globalMax, limits, ring, tenant);
  return { seriesMax, exempt };
}

/** Every heartbeat carries it. A false positive only lowers another distributor's share. */
const USED_LIMITS_BYTES_MAX = 256;

/** Through the distributors' ring entries. One that publishes nothing, as earlier releases, counts as using every limit. */
export function sharedUse(ring: RingWatch, member: RingMember, ownId: string): SharedUse {
  return {
    publish: (names) => member.setState({ usedLimits: tenantFilter(names, USED_LIMITS_BYTES_MAX) }),
    otherUsers: (name) =>
      ring.view.members.filter((other) => {
        if (other.instance.id === ownId || !takesWrites(other)) return false;
        const { usedLimits = ANY_TENANT } = stateOf(other.instance);
        return mayHoldTenant(usedLimits, name);
      }).length,
  };
}

/** Members that share a limit, this process included. */
export function healthyMembers(ring: RingWatch): number {
  return Math.max(1, ring.view.members.filter(takesWrites).length);
}
