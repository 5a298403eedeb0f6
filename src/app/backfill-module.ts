/** Backfill of recording rules, on every process that has a ruler. */
import { join } from "node:path";
import { instanceId } from "../cluster/ring-names.ts";
import { Backfiller } from "../ruler/backfill/backfiller.ts";
import { registerBackfillRoute } from "../ruler/backfill/routes.ts";
import { recordedRuleQueries } from "../usage/recording.ts";
import { type Module, moduleOf } from "./module.ts";
import { querierOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { isRuleFederationOn } from "./ruler-options.ts";
import { changesHook } from "./storage-modules.ts";

export const backfillModule: Module<Parts> = moduleOf<Parts>()(
  "backfill",
  [
    "http",
    "gate",
    "limits",
    "bucket",
    "bucketGate",
    "bucketIndexes",
    "deletedTenants",
    "cluster",
    "rings",
    "querier",
    "ruleParser",
    "ruleSource",
    "metricUsage",
    "metering",
    "compactor?",
  ],
  ({ config, machine }, parts) => {
    const { limits, ruleParser: parser, ruleSource: source } = parts;
    const id = encodeURIComponent(instanceId("ruler", config, machine.hostName));
    const options = {
      ...config.ruler,
      directory: join(config.dataDir, `backfill-${id}`),
      lookbackMs: config.querier.lookbackDeltaMs,
      evaluation: querierOptions(config),
      federationEnabled: isRuleFederationOn(config),
      isSingleProcess: parts.cluster.isSingleProcess,
      indexDelayMs: config.compactor.cleanupIntervalMs + config.storeGateway.syncIntervalMs,
      prometheusPrefix: config.server.prometheusHttpPrefix,
      sourceTenantsMax: config.tenantFederation.maxTenants,
    };
    const backfiller = new Backfiller(options, {
      queries: recordedRuleQueries(
        parts.metering.meter.metered(parts.querier.querier),
        parts.metricUsage,
        limits,
      ),
      limits,
      clock: machine.clock,
      memory: machine.memory,
      random: machine.random,
      files: machine.fileSystem,
      logger: machine.logger.child({ component: "ruler" }),
      bucket: parts.bucket.bucketFor("ruler"),
      indexes: parts.bucketIndexes,
      deletedTenants: parts.deletedTenants,
      updateIndex: async (tenant) => await parts.compactor?.compactor.cleanNow(tenant),
    });
    parts.http.routes((app) => {
      app.addHook("preHandler", changesHook(parts));
      registerBackfillRoute(app, options, {
        backfiller,
        source,
        parser,
        limits,
        gate: parts.gate.hook,
      });
    });
    return { part: undefined };
  },
);
