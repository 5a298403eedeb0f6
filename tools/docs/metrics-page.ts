import { Registry } from "prom-client";
import { App } from "../../src/app/app.ts";
import { loadModules } from "../../src/app/modules.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { newGossipMetrics } from "../../src/gossip/metrics.ts";
import { openCutThread } from "../../src/ingester/cut-thread.ts";
import { querierCallMetrics, querierRetries } from "../../src/query-frontend/scheduler/metrics.ts";
import { repairMetrics } from "../../src/replication/repair/metrics.ts";
import {
  ingesterCallMetrics,
  newGuardCounts,
  newRpcServerMetrics,
  registerGuardMetrics,
  storeGatewayCallMetrics,
} from "../../src/rpc/metrics.ts";
import { sidecarMetrics } from "../../src/sidecar/metrics.ts";
import { UndiciClient } from "../../src/sys/http-client.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { NodeNetwork } from "../../src/sys/node-network.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";

const SILENT: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => SILENT,
};

interface MetricObject {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  readonly labelNames: readonly string[];
}

/** docs/reference/metrics.md, from the registry of a whole program, which is built and never started. */
export async function metricsPage(): Promise<string> {
  const rows = (await allMetrics())
    .filter(({ name }) => !/^(?:process|nodejs)_/.test(name))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .map(
      ({ name, type, labelNames, help }) =>
        `| \`${name}\` | ${type} | ${labelNames.join(", ")} | ${help} |`,
    );
  return `# Metrics

\`GET /metrics\` exposes these metrics, in addition to the runtime's \`process_…\` and \`nodejs_…\`.
Metrics named \`cortex_…\` mean the same as in Mimir, but [not all of Mimir's exist](#mimirs-dashboards-and-alerts).
\`muninn_…\` metrics are specific to Muninn. The \`user\` label is the tenant. Its series go when it has been idle for a while.
Of the tenants whose queries find no series, 1,000 have their own label in the query metrics, and the rest share \`<other>\`.
Of those whose pushes have stored nothing, the distributor's metrics show the latest 1,000.

The statistics \`nodejs_eventloop_lag_…_seconds\` are sampled every 100 ms, and do not include that
period.

Generated from the metrics registry by \`node tools/generate-docs.ts\`.

| Metric | Type | Labels | Meaning |
| --- | --- | --- | --- |
${rows.join("\n")}

## Mimir's dashboards and alerts

Mimir's mixin works only in part, and has not been run against Muninn. A panel that needs an absent
metric stays empty, and such an alert never fires, so use [Muninn's own](../operate/monitoring.md#alerts-and-dashboard).
The mixin also selects by Mimir's job and container names, and by labels that may not exist here,
such as \`level\` on \`cortex_bucket_store_series_blocks_queried\`. Its panels and alerts for native
histograms find nothing, since all histograms here are classic.

These metrics of the mixin are absent. A new Mimir release may use more.

| Subject | Absent metrics |
| --- | --- |
| Components that Muninn does not have | \`cortex_alertmanager_…\`, \`cortex_query_scheduler_…\`, \`cortex_ingest_storage_…\`, \`cortex_blockbuilder_…\`, \`mimir_continuous_test_…\`, \`rollout_operator_…\` |
| Go, gRPC and memory maps | \`go_…\`, \`grpc_…\`, \`cortex_grpc_…\`, \`process_memory_map_areas\`, \`process_memory_map_areas_limit\` |
| Process and cluster | \`mimir_build_info\`, \`cortex_config_hash\`, \`cortex_kv_request_duration_seconds\`, \`cortex_…_invalid_cluster_validation_label_requests_total\`, \`memberlist_client_zone_aware_routing_…\` |
| A tenant's series | \`cortex_ingester_owned_series\`, \`cortex_ingester_local_limits\`, \`cortex_ingester_active_series_loading\`, \`cortex_ingester_active_…_custom_tracker\` |
| Ingester storage | \`cortex_ingester_tsdb_exemplar_exemplars_appended_total\`, \`cortex_ingester_tsdb_exemplar_last_exemplars_timestamp_seconds\`, \`cortex_ingester_tsdb_exemplar_series_with_exemplars_in_storage\`, \`cortex_ingester_tsdb_storage_blocks_bytes\`, \`cortex_ingester_tsdb_checkpoint_deletions_failed_total\`, \`cortex_ingester_tsdb_mmap_chunk_corruptions_total\` |
| Queries | \`cortex_ingester_queried_samples\`, \`cortex_ingester_queried_exemplars\`, \`cortex_frontend_split_queries_total\`, \`cortex_frontend_query_range_duration_seconds\`, \`cortex_…_query_plan_version\`, \`cortex_…_query_rule_expires_at\` |
| Store-gateway and caches | \`cortex_bucket_store_series_batch_preloading_…\`, \`cortex_bucket_store_series_hash_cache_…\`, \`cortex_cache_memory_…\` |
| Compactor | \`cortex_compactor_blocks_marked_for_no_compaction_by_level_total\`, \`cortex_compactor_build_sparse_headers_failures_total\` |
`;
}

async function allMetrics(): Promise<readonly MetricObject[]> {
  const app = new App(await loadModules(["all"]), defaultConfig(), {
    clock: new SystemClock(),
    random: new SeededRandom(1),
    fileSystem: new NodeFileSystem(),
    network: new NodeNetwork(),
    hostName: "host",
    httpClient: new UndiciClient(),
    logger: SILENT,
    lockDirectory: () => Promise.resolve({ release: () => Promise.resolve() }),
    openCutThread,
    openS3: () => {
      throw new Error("the default is a directory");
    },
  });
  await app.stop();
  const besides = new Registry();
  sidecarMetrics(besides);
  repairMetrics(besides);
  const registries = [app.registry, registryOfMembers(), besides];
  return registries.flatMap(
    (registry) => registry.getMetricsAsArray() as unknown as MetricObject[],
  );
}

/** What a process has only as a member of a cluster: one with the default configuration is alone. */
function registryOfMembers(): Registry {
  const registry = new Registry();
  newGossipMetrics(registry, () => ({ liveCount: 0, healthScore: 0 }));
  newRpcServerMetrics(registry, () => 0);
  ingesterCallMetrics(registry);
  storeGatewayCallMetrics(registry);
  registerGuardMetrics(registry, newGuardCounts(), () => []);
  querierRetries(registry);
  querierCallMetrics(registry);
  return registry;
}
