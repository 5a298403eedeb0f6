/** The modules that answer queries: what is read, who evaluates it, what stands before that, and the API. */

import type { Registry } from "prom-client";
import { ActiveQueries } from "../api/active-queries.ts";
import { CardinalityAnalysis } from "../api/cardinality-analysis.ts";
import { queryApiMetrics } from "../api/metrics.ts";
import { QueryHistory } from "../api/query-history.ts";
import { registerQueryRoutes } from "../api/routes.ts";
import { BlockOwners } from "../blocks/block-owners.ts";
import { registerDeletionRoutes } from "../blocks/deletions/routes.ts";
import { WithoutDeleted } from "../blocks/deletions/without-deleted.ts";
import { instanceId } from "../cluster/ring-names.ts";
import { statisticsRing } from "../cluster/ring-shares.ts";
import type { Config } from "../config/config.ts";
import { readersHook } from "../http/any-tenant.ts";
import { keptSinceMs } from "../model/retention.ts";
import type { Machine } from "../process/machine.ts";
import { QuerierComponent } from "../querier/component.ts";
import { ingesterReadMetrics } from "../querier/metrics.ts";
import {
  allSamples,
  gatewaysOfRing,
  heldBySingleProcess,
  onlyGateway,
} from "../querier/sources/all-samples.ts";
import { IngesterQueryable } from "../querier/sources/ingesters/ingester-queryable.ts";
import { RingStatistics } from "../querier/sources/ingesters/ring-statistics.ts";
import { withoutDeletedTenants } from "../querier/sources/ingesters/without-deleted-tenants.ts";
import { optionalIngesters } from "../querier/sources/sidecars/optional-ingesters.ts";
import { withSidecarPairs } from "../querier/sources/sidecars/pair-limits.ts";
import { SidecarRing } from "../querier/sources/sidecars/sidecar-ring.ts";
import { WithSidecars } from "../querier/sources/sidecars/with-sidecars.ts";
import { storedTenants } from "../querier/sources/stored-tenants.ts";
import { QueryEstimates } from "../query/estimates.ts";
import { federatedLimits } from "../query/tenants.ts";
import type { FrontendCache } from "../query-frontend/cache/frontend-cache.ts";
import { InvalidationSource } from "../query-frontend/cache/invalidation-state.ts";
import { ResultsCache } from "../query-frontend/cache/results-cache.ts";
import { withSidecarInvalidation } from "../query-frontend/cache/sidecar-invalidation.ts";
import { QueryFrontend } from "../query-frontend/frontend.ts";
import { frontendCacheMetrics, shardingMetrics } from "../query-frontend/metrics.ts";
import { SchedulerComponent } from "../query-frontend/scheduler/component.ts";
import { incompletenessOf, outsideWarnings } from "../replication/completeness.ts";
import { extraAheadMs } from "../replication/write-quorums.ts";
import { QuerierServer } from "../rpc/querier/server.ts";
import { registerBackfillHint, registerConfigRoutes } from "../ruler/api/config-routes.ts";
import { deletionAnnouncer } from "./deletion-announcements.ts";
import { exemplarMetadataReaderModule } from "./exemplar-metadata-reader-module.ts";
import { membership } from "./membership.ts";
import { type Module, moduleOf } from "./module.ts";
import { httpOptions, ingesterReadOptions, querierOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { forwardedConfig, rulerPeersModule, rulersModule } from "./ruler-client-modules.ts";
import { changesHook } from "./storage-modules.ts";

const module = moduleOf<Parts>();

function isQuerier({ target }: Config): boolean {
  return target.includes("all") || target.includes("querier");
}

/** A cluster of sidecars needs none. */
function lacksIngesters(
  { target }: Config,
  { cluster, rings }: Pick<Parts, "cluster" | "rings">,
): boolean {
  return (
    rings.ingester.descriptor.size === 0 &&
    cluster.isSynced &&
    (rings.sidecar.view.members.length > 0 || target.includes("sidecar"))
  );
}

export const queryModules: readonly Module<Parts>[] = [
  module(
    "ingesterReads",
    ["limits", "cluster", "rings", "rpc", "deletedTenants", "ingesterRing?", "ingester?"],
    ({ config, machine, registry }, { limits, cluster, rings, rpc, deletedTenants, ingester }) => {
      const own = ingester === undefined ? "" : instanceId("ingester", config, machine.hostName);
      const ring = new IngesterQueryable(ingesterReadOptions(config, own), {
        ring: rings.ingester,
        clientFor: rpc.ingesterFor,
        catchUpWith: (id) => rings.catchUp.with(id),
        isUnreachable: (id) => cluster.reachability?.failing().has(id) === true,
        limits,
        clock: machine.clock,
        metrics: ingesterReadMetrics(registry),
      });
      const isOnly = cluster.isSingleProcess && ingester !== undefined;
      const areAbsent = (): boolean => lacksIngesters(config, { cluster, rings });
      const all = withoutDeletedTenants(optionalIngesters(ring, areAbsent), deletedTenants);
      return { part: isOnly ? ingester.ingester : all };
    },
  ),

  module("queryOverview", [], ({ machine }) => ({
    part: { active: new ActiveQueries(machine), history: new QueryHistory() },
  })),

  module(
    "querier",
    [
      "limits",
      "cluster",
      "rings",
      "rpc",
      "bucketGate",
      "bucketIndexes",
      "deletions",
      "deletedTenants",
      "ingester?",
      "ingesterReads",
      "storeGateway?",
      "sidecarReads",
    ],
    ({ config, machine, registry }, parts) => {
      const { limits, cluster, rings, rpc, bucketIndexes, deletions, ingesterReads } = parts;
      const { storeGateway, sidecarReads } = parts;
      const local = cluster.isSingleProcess ? parts.ingester?.ingester : undefined;
      const keptFromMs = (tenant: string): number =>
        keptSinceMs(limits, tenant, machine.clock.nowMs());
      const source = allSamples(
        {
          ingesterRetentionMs: config.tsdb.retentionPeriodMs,
          ...(!cluster.isSingleProcess && {
            departuresKeptMs: config.memberlist.leftIngestersTimeoutMs,
          }),
        },
        {
          ingesters: ingesterReads,
          ingesterRing: rings.ingester,
          extraAheadMs: (tenant) => extraAheadMs(limits.forTenant(tenant)),
          keptSinceMs: keptFromMs,
          lossWarning: (minTimeMs) => ownLossWarning(parts, minTimeMs),
          isHeld:
            local &&
            heldBySingleProcess(
              machine.clock,
              (tenant, ulid) =>
                local.localData.tenants
                  .getLive(tenant)
                  ?.blocks.metas.some((meta) => meta.ulid === ulid) === true,
              (tenant) => extraAheadMs(limits.forTenant(tenant)),
            ),
          indexes: bucketIndexes,
          gatewaysFor:
            cluster.isSingleProcess && storeGateway !== undefined
              ? onlyGateway(storeGateway.gateway)
              : gatewaysOfRing(
                  new BlockOwners(rings.storeGateway, limits),
                  rpc.storeGateways,
                  storeGateway && {
                    id: instanceId("storeGateway", config, machine.hostName),
                    client: storeGateway.gateway,
                  },
                ),
          clock: machine.clock,
          registry,
        },
      );
      const withSidecars = new WithSidecars({
        ...sidecarReads,
        others: source,
        keptSinceMs: keptFromMs,
        deletedTenants: parts.deletedTenants,
        indexes: bucketIndexes,
        clock: machine.clock,
      });
      const part = new QuerierComponent(querierOptions(config), {
        sources: [
          new WithoutDeleted(withSidecars, deletions, (tenant) =>
            withSidecars.inexactSinceMs(tenant),
          ),
        ],
        slicer: machine.slicer,
        memory: machine.memory,
        openPool: machine.openQueryPool,
        limits: withSidecarPairs(limits, sidecarReads.sidecars, bucketIndexes),
        clock: machine.clock,
        registry,
      });
      return { part, stop: () => part.close(), discard: () => part.close() };
    },
  ),

  module(
    "queriers",
    ["limits", "rings", "rpc", "querier?"],
    ({ config, machine, registry }, { limits, rings, rpc, querier }) => {
      if (querier !== undefined && isQuerier(config)) return { part: querier };
      const part = new SchedulerComponent(querierOptions(config), {
        ring: rings.querier,
        clientOptions: rpc.clientOptions,
        limits,
        slicer: machine.slicer,
        clock: machine.clock,
        registry,
      });
      return { part, start: async () => part.start(), stop: () => part.close() };
    },
  ),

  module(
    "queryFrontend",
    [
      "limits",
      "cluster",
      "rings",
      "rpc",
      "caches",
      "bucketGate",
      "bucketIndexes",
      "deletions",
      "deletedTenants",
      "ingesterReads",
      "queriers",
      "sidecarReads",
    ],
    ({ config, machine, registry }, parts) => {
      const { limits, queriers, bucketIndexes: indexes } = parts;
      const { querier } = queriers;
      const {
        splitQueriesByIntervalMs: splitIntervalMs,
        parallelizeShardableQueries: isSharding,
        queryShardingTargetSeriesPerShard: seriesPerShard,
      } = config.queryFrontend;
      const estimates = new QueryEstimates({
        statistics: ringStatistics(parts, machine),
        indexes,
        clock: machine.clock,
      });
      const cache = answerCache(config, registry, parts, machine);
      const part = new QueryFrontend(
        { ...querierOptions(config), splitIntervalMs, isSharding, seriesPerShard },
        {
          querier,
          queue: queriers.newQueue(),
          limits: federatedLimits(withSidecarPairs(limits, parts.sidecarReads.sidecars, indexes)),
          indexes,
          clock: machine.clock,
          slicer: machine.slicer,
          cache,
          estimates,
          shardingMetrics: shardingMetrics(registry),
        },
      );
      return { part, stop: async () => cache?.results.written() };
    },
  ),

  exemplarMetadataReaderModule,

  rulerPeersModule,
];

/** After the ruler, if the process has one. */
export const queryApiModules: readonly Module<Parts>[] = [
  rulersModule,

  module(
    "queryApi",
    [
      "http",
      "gate",
      "limits",
      "cluster",
      "deletedTenants",
      "rings",
      "rpc",
      "bucket",
      "bucketGate",
      "bucketIndexes",
      "deletions",
      "queryOverview",
      "queriers",
      "exemplarMetadataReader",
      "rulerPeers",
      "rulers",
      "ruler?",
      "metricUsage",
      "metering",
      "queryFrontend?",
      "pendingDeletions?",
    ],
    ({ config, machine, registry }, parts) => {
      const announce = deletionAnnouncer({ config, machine }, parts);
      const { http, gate, limits, bucket, deletions, queriers } = parts;
      const { prometheusHttpPrefix: prometheusPrefix } = config.server;
      const { enabled, maxTenants } = config.tenantFederation;
      const cache = parts.queryFrontend?.cache;
      const queryDependencies = {
        ...machine,
        querier: parts.queryFrontend ?? queriers.querier,
        reader: queriers.reader,
        exemplarsAndMetadata: parts.exemplarMetadataReader,
        rules: parts.rulers,
        recorder: parts.metricUsage,
        meter: parts.metering.meter,
        limits: federatedLimits(limits),
        overview: parts.queryOverview,
        indexes: parts.bucketIndexes,
        statistics: ringStatistics(parts, machine),
        metrics: queryApiMetrics(registry),
        recent: cache && { cache: cache.lists, metrics: cache.metrics },
      };
      const several = readersHook({
        ...httpOptions(config),
        tenantsMax: maxTenants,
        storedTenants: storedTenants({
          ring: statisticsRing(parts.rings, limits, machine.clock),
          clientFor: parts.rpc.ingesterFor,
          lacksIngesters: () => lacksIngesters(config, parts),
          sidecarTenants: () => new SidecarRing(parts.rings.sidecar).tenants,
          bucket: bucket.bucketFor("querier"),
          deletedTenants: parts.deletedTenants,
          clock: machine.clock,
        }),
      });
      http.routes((app) => {
        const readers = enabled ? several : app.requireTenant;
        registerQueryRoutes(
          app,
          { ...querierOptions(config), prometheusPrefix },
          { ...queryDependencies, onRequest: [gate.hook, readers] },
        );
        // Grafana expects queries and rules below one URL.
        if (config.ruler.enabled && config.ruler.enableApi && parts.ruler === undefined) {
          registerConfigRoutes(app, prometheusPrefix, forwardedConfig(parts.rulerPeers), gate.hook);
          registerBackfillHint(app, prometheusPrefix, gate.hook);
        }
        registerDeletionRoutes(
          app,
          {
            prometheusPrefix,
            onRequest: [gate.hook, app.requireTenant, changesHook(parts)],
          },
          { ...machine, limits, deletions, announce, bucket: bucket.bucketFor("querier") },
        );
      });
      return { part: new CardinalityAnalysis(queryDependencies) };
    },
  ),
];

function ringStatistics(
  { rings, rpc, limits, deletions }: Pick<Parts, "rings" | "rpc" | "limits" | "deletions">,
  { clock }: Pick<Machine, "clock">,
): RingStatistics {
  return new RingStatistics(statisticsRing(rings, limits, clock), rpc.ingesterFor, deletions);
}

/** What a quorum read does not tell: a member may have the wrong bucket, and a single process reads its ingester directly. */
function ownLossWarning(
  { bucketGate, cluster, rings }: Pick<Parts, "bucketGate" | "cluster" | "rings">,
  minTimeMs: number,
): string | undefined {
  if (!cluster.isSingleProcess) return bucketGate.warningFrom(minTimeMs);
  return incompletenessOf(rings.ingester, minTimeMs);
}

/** undefined: nothing is kept. */
function answerCache(
  config: Config,
  registry: Registry,
  parts: Pick<
    Parts,
    | "caches"
    | "cluster"
    | "rings"
    | "bucketGate"
    | "bucketIndexes"
    | "deletions"
    | "deletedTenants"
    | "limits"
    | "ingesterReads"
    | "sidecarReads"
  >,
  { clock, memoryBytes }: Pick<Machine, "clock" | "memoryBytes">,
): FrontendCache | undefined {
  const { queryFrontend } = config;
  if (!queryFrontend.cacheResults) return undefined;
  const { caches, bucketIndexes: indexes, ingesterReads: ingesters } = parts;
  const kept = caches.open("results-cache", queryFrontend.resultsCache);
  if (kept === undefined) return undefined;
  const isInCluster = !parts.cluster.isSingleProcess;
  const warnsFrom = (tenant: string, startMs: number): boolean => {
    const minTimeMs = Math.max(startMs, keptSinceMs(parts.limits, tenant, clock.nowMs()));
    const aheadMs = extraAheadMs(parts.limits.forTenant(tenant));
    const query = { tenant, minTimeMs, extraAheadMs: aheadMs, retainedSinceMs: Infinity };
    return (
      outsideWarnings(parts.rings.ingester.view.members, query).length > 0 ||
      ownLossWarning(parts, minTimeMs - aheadMs) !== undefined
    );
  };
  return {
    results: new ResultsCache(kept, memoryBytes),
    lists: kept,
    invalidation: withSidecarInvalidation(
      new InvalidationSource({ ...parts, ingesters, indexes, clock, isInCluster, warnsFrom }),
      parts.sidecarReads.sidecars,
      clock,
    ),
    metrics: frontendCacheMetrics(registry),
  };
}

/** As long as it is in the ring, frontends of other processes send queries. */
export const querierRingModule = module(
  "querierRing",
  ["rings", "rpc", "querier"],
  (context, { rings, rpc, querier: { querier, reader } }) => {
    const { config, machine } = context;
    const served = new QuerierServer({ querier, reader, clock: machine.clock });
    rpc.serveQueries(served);
    const ring = membership("querier", rings.serviceMember("querier"), context, rpc);
    return {
      ...ring,
      stop: async () => {
        await ring.stop();
        await served.finish(config.server.gracefulShutdownTimeoutMs);
      },
    };
  },
);
