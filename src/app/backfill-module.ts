/** Backfill of recording rules, on every process that has a ruler. */
import { Backfiller } from "../ruler/backfill/backfiller.ts";
import { registerBackfillRoute } from "../ruler/backfill/routes.ts";
import { recordedRuleQueries } from "../usage/recording.ts";
import { pastResultParts } from "./correction-parts.ts";
import { type Module, moduleOf } from "./module.ts";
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
    "ruler",
    "metricUsage",
    "metering",
    "compactor?",
  ],
  ({ config, machine }, parts) => {
    const { limits, ruleParser: parser, ruleSource: source } = parts;
    const { directory, evaluation, ...shared } = pastResultParts({ config, machine }, parts);
    const options = {
      ...config.ruler,
      directory,
      lookbackMs: config.querier.lookbackDeltaMs,
      evaluation,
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
      logger: machine.logger.child({ component: "ruler" }),
      ...shared,
      indexes: parts.bucketIndexes,
      writersOf: (tenant, name) => parts.ruler.writersOf(tenant, name),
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
