/** The distributor, and what only a process with one has. */
import { instanceId } from "../cluster/ring-names.ts";
import { healthyMembers, sharedUse } from "../cluster/ring-shares.ts";
import { Distributor } from "../distributor/distributor.ts";
import { ExemplarMetadataWriter } from "../distributor/exemplars-metadata/writer.ts";
import { HaTracker } from "../distributor/ha-tracker/ha-tracker.ts";
import { HA_TRACKER_DEFAULTS } from "../distributor/ha-tracker/options.ts";
import { registerOtlpRoutes } from "../distributor/otlp/routes.ts";
import { registerDistributorRoutes } from "../distributor/routes.ts";
import type { Context } from "../process/context.ts";
import { sendToLocal, sendToReplicas } from "../replication/push/exemplars-metadata.ts";
import { RingWriters } from "../replication/ring-writers.ts";
import type { WritersSource } from "../rpc/writers.ts";
import { localWriters } from "../write/local-writers.ts";
import { wireKeptRows } from "./kept-rows.ts";
import { membership } from "./membership.ts";
import { type Module, moduleOf } from "./module.ts";
import { distributorOptions } from "./options.ts";
import { wireOtlp } from "./otlp.ts";
import type { Parts } from "./parts.ts";
import { wireOrigins } from "./tenant-owners.ts";

export { pendingDeletionsModule } from "./pending-deletions.ts";

const module = moduleOf<Parts>();

export const distributorRingModules: readonly Module<Parts>[] = [
  module("distributorRing", ["rings", "rpc"], (context, { rings, rpc }) =>
    membership("distributor", rings.serviceMember("distributor"), context, rpc),
  ),

  module("haTracker", ["limits", "cluster", "rings"], ({ config, machine, registry }, parts) => {
    if (!config.distributor.haTracker.enable) return { part: undefined };
    const { limits, cluster, rings } = parts;
    const part = new HaTracker(HA_TRACKER_DEFAULTS, {
      ...machine,
      registry,
      limits,
      store: cluster.store,
      storedSinceMs: () => rings.storedSinceMs,
    });
    return { part, start: async () => part.start(), stop: async () => part.stop() };
  }),
];

export const exemplarMetadataWriterModule = module(
  "exemplarMetadataWriter",
  ["cluster", "rings", "exemplarMetadataClients", "pendingDeletions", "exemplarMetadataStore?"],
  (
    { config, machine, registry },
    { cluster, rings, exemplarMetadataClients, pendingDeletions, exemplarMetadataStore },
  ) => {
    const { clock, slicer } = machine;
    const timeout = { clock, remoteTimeoutMs: config.distributor.remoteTimeoutMs };
    const send =
      cluster.isSingleProcess && exemplarMetadataStore !== undefined
        ? sendToLocal(exemplarMetadataStore, timeout)
        : sendToReplicas({
            ...timeout,
            ring: rings.ingester,
            clientFor: exemplarMetadataClients.ingesterFor,
          });
    const metadataRetentionMs = config.ingester.metadataRetainPeriodMs;
    return {
      part: new ExemplarMetadataWriter({
        send,
        clock,
        slicer,
        registry,
        metadataRetentionMs,
        deletions: pendingDeletions.history,
      }),
    };
  },
);

function writersSource(
  { config, machine }: Context,
  {
    cluster,
    rings,
    rpc,
    limits,
    ingester,
  }: Pick<Parts, "cluster" | "rings" | "rpc" | "limits"> & Partial<Pick<Parts, "ingester">>,
): WritersSource {
  if (cluster.isSingleProcess && ingester !== undefined) return localWriters(ingester.ingester);
  return new RingWriters({
    ring: rings.ingester,
    clientFor: rpc.ingesterFor,
    localId: instanceId("ingester", config, machine.hostName),
    shardSize: (tenant) => limits.forTenant(tenant).ingestionTenantShardSize,
    isUnreachable: (id) => cluster.reachability?.failing().has(id) === true,
    clock: machine.clock,
    remoteTimeoutMs: config.distributor.remoteTimeoutMs,
  });
}

/** Of the memory, for the table of known series. Beside an ingester it gets a quarter of that. */
const KNOWN_SERIES_SHARE = 1 / 4;
const KNOWN_SERIES_BYTES = 80;

export const distributorModule = module(
  "distributor",
  [
    "http",
    "gate",
    "limits",
    "cluster",
    "rings",
    "rpc",
    "pendingDeletions",
    "distributorRing",
    "haTracker",
    "ingester?",
    "exemplarMetadataWriter",
  ],
  (context, parts) => {
    const { config, machine, registry } = context;
    const { http, gate, limits, rings, haTracker } = parts;
    const configured = distributorOptions(config, rings.ingester.view.options.replicationFactor);
    const share = parts.ingester === undefined ? KNOWN_SERIES_SHARE : KNOWN_SERIES_SHARE / 4;
    const fitting = Math.floor((share * (machine.memoryBytes ?? Infinity)) / KNOWN_SERIES_BYTES);
    const options = { ...configured, knownSeriesMax: Math.min(configured.knownSeriesMax, fitting) };
    const origins = wireOrigins(context, parts, options);
    const successor = wireKeptRows(context, parts, options);
    const part = new Distributor(options, {
      ...machine,
      logger: machine.logger.child({ component: "distributor" }),
      registry,
      limits,
      instanceLimits: () => limits.instanceLimits.distributor,
      ingesterLimits: () => limits.instanceLimits.ingester,
      appender: parts.pendingDeletions.appender,
      origins,
      exemplarsAndMetadata: parts.exemplarMetadataWriter,
      healthyDistributors: () => healthyMembers(rings.distributor),
      sharedUse: parts.cluster.isSingleProcess
        ? undefined
        : sharedUse(
            rings.distributor,
            parts.distributorRing,
            instanceId("distributor", config, machine.hostName),
          ),
      ha: haTracker && { tracker: haTracker, writers: writersSource(context, parts) },
    });
    const otlp = wireOtlp(context, parts, part, options);
    http.routes((app) => {
      app.addHook("onRequest", gate.hook);
      registerDistributorRoutes(app, part, options);
      registerOtlpRoutes(app, options, part, otlp.handler);
    });
    return {
      part,
      start: async () => {
        part.start();
        origins.start();
        otlp.start();
        successor.start(part);
      },
      stop: async () => {
        await otlp.stop();
        part.stop();
        await part.drain(successor);
        await successor.stop();
        await origins.stop();
      },
    };
  },
);
