/** Gives the pages their sources, from the parts that this process has. */

import { flagTexts, printConfig, userLimits } from "../config/print.ts";
import { lacksHaTracker } from "../config/warnings.ts";
import { blocksSources } from "../status/blocks-sources.ts";
import { clusterQueries } from "../status/cluster-queries.ts";
import { clusterSources, formKey } from "../status/cluster-sources.ts";
import { onTenantsErased } from "../status/erased-tenants.ts";
import { NodeHealth } from "../status/node-health.ts";
import { QueryMembers } from "../status/query-members.ts";
import { registerRuntimeInfo } from "../status/runtime-info.ts";
import { seriesDeletionsSource } from "../status/series-deletions.ts";
import { TenantUsage } from "../status/tenant-usage.ts";
import { BUILD } from "../sys/build.ts";
import { registerPages } from "../ui/pages.ts";
import { moduleOf } from "./module.ts";
import { httpOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { isRuleFederationOn } from "./ruler-options.ts";

const module = moduleOf<Parts>();

export const pagesModule = module(
  "pages",
  [
    "http",
    "failedPushes",
    "limits",
    "cluster",
    "rings",
    "rpc",
    "metering",
    "haTracker?",
    "bucket?",
    "bucketGate?",
    "bucketIndexes?",
    "storeGateway?",
    "compactor?",
    "queryOverview?",
    "queryApi?",
    "gate",
    "rulers?",
    "ruler?",
    "ingester?",
    "distributor?",
    "deletions?",
    "deletedTenants?",
  ],
  (context, parts) => {
    const { config, registry, overview } = context;
    const { http, limits, cluster } = parts;
    const options = {
      ...httpOptions(config),
      build: BUILD,
      traceUrl: config.server.traceUrl,
      isSharding: config.queryFrontend.parallelizeShardableQueries,
      rulerFeatures: () => {
        const isOn = config.ruler.enabled && parts.rulers?.exist !== false;
        return {
          configApi: isOn && config.ruler.enableApi && config.rulerStorage.backend !== "local",
          federation: isOn && isRuleFederationOn(config),
        };
      },
      formKey: formKey(context, cluster),
    };
    const health = new NodeHealth(context, parts);
    const usage = new TenantUsage(context, parts);
    const queryMembers = new QueryMembers(context, parts, parts.queryOverview);
    onTenantsErased(parts, (isErased) => {
      parts.queryOverview?.history.forget(isErased);
      health.forgetRejections(isErased);
    });
    const hasExplore = parts.queryOverview !== undefined;
    const isCluster = !cluster.isSingleProcess;
    http.routes((app) => registerRuntimeInfo(app, context, limits));
    http.routes((app) =>
      registerPages(app, options, {
        ...overview,
        targets: config.target,
        registry,
        clock: context.machine.clock,
        configText: (mode) => printConfig(config, mode),
        flags: () => flagTexts(config),
        runtimeConfigText: (mode) => limits.page(mode),
        userLimits: (tenant) => userLimits(limits.forTenant(tenant), lacksHaTracker(config)),
        retention: () => ({
          defaults: config.limits,
          tenants: limits.tenants,
          localMs: parts.ingester && config.tsdb.retentionPeriodMs,
        }),
        health,
        usage,
        seriesDeletions: seriesDeletionsSource(context, parts),
        dailyUsage: parts.metering.page,
        cluster: clusterSources(context, parts),
        blocks: blocksSources(context.machine.clock, parts),
        rules: parts.rulers && {
          rules: parts.rulers,
          tenants: () => parts.ruler?.tenants,
          onlyTenant: config.auth.multitenancyEnabled ? undefined : config.auth.noAuthTenant,
          nowMs: () => context.machine.clock.nowMs(),
        },
        cardinality: parts.queryApi && {
          ...config.auth,
          analysis: parts.queryApi,
          slicer: context.machine.slicer,
          gate: parts.gate.hook,
          isCluster,
          tenants: async () => (await usage.cluster()).tenants,
        },
        queries:
          hasExplore || isCluster
            ? {
                ...clusterQueries(() => queryMembers.all(), context.machine.clock),
                isCluster,
                hasExplore,
              }
            : undefined,
      }),
    );
    return {
      part: undefined,
      start: async () => {
        usage.start();
        queryMembers.start();
        await health.start();
      },
      stop: async () => {
        usage.stop();
        await queryMembers.stop();
        await health.stop();
      },
    };
  },
);
