import { Registry } from "prom-client";
import { App } from "../../src/app/app.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { newHaTrackerMetrics } from "../../src/distributor/ha-tracker/metrics.ts";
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

/** docs/metrics.md, from the registry of a whole program, which is built and never started. */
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
Metrics named \`cortex_…\` have the same meaning as in Mimir, so its dashboards and alerts work;
\`muninn_…\` metrics are specific to Muninn. The \`user\` label is the tenant.

The statistics \`nodejs_eventloop_lag_…_seconds\` are sampled every 100 ms, and do not include that
period.

Generated from the metrics registry by \`node tools/generate-docs.ts\`.

| Metric | Type | Labels | Meaning |
| --- | --- | --- | --- |
${rows.join("\n")}
`;
}

async function allMetrics(): Promise<readonly MetricObject[]> {
  const app = new App(defaultConfig(), {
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
  newHaTrackerMetrics(registry, () => []);
  newGossipMetrics(registry, () => ({ liveCount: 0, healthScore: 0 }));
  newRpcServerMetrics(registry, () => 0);
  ingesterCallMetrics(registry);
  storeGatewayCallMetrics(registry);
  registerGuardMetrics(registry, newGuardCounts(), () => []);
  querierRetries(registry);
  querierCallMetrics(registry);
  return registry;
}
