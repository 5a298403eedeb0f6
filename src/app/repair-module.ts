import type { Context } from "../process/context.ts";
import { repairMetrics } from "../replication/repair/metrics.ts";
import { REPAIR_BLOCK_BYTES, type RepairOptions } from "../replication/repair/options.ts";
import { RepairSource } from "../replication/repair/repair-source.ts";
import { ReplicaRepair } from "../replication/repair/replica-repair.ts";
import { REPAIR_CALLS } from "../rpc/calls/repair.ts";
import { routesOf } from "../rpc/http/call.ts";
import { connect } from "../rpc/http/rpc-client.ts";
import { moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

/** For the news that an ingester is ACTIVE to reach every distributor. */
const RING_DELAY_MS = 1000;

export const repairModule = moduleOf<Parts>()(
  "repair",
  [
    "limits",
    "bucket",
    "deletedTenants",
    "cluster",
    "rings",
    "rpc",
    "ingester",
    "exemplarMetadataStore",
  ],
  (
    context,
    {
      limits,
      bucket,
      deletedTenants,
      cluster,
      rings,
      rpc,
      ingester,
      exemplarMetadataStore: exemplars,
    },
  ) => {
    if (cluster.isSingleProcess) return { part: undefined };
    const { machine, registry } = context;
    const { clock } = machine;
    const options = repairOptions(context);
    const local = ingester.ingester.localData;
    rpc.serve(
      routesOf(REPAIR_CALLS, new RepairSource(options, { local, exemplars, clock, limits })),
    );
    const repair = new ReplicaRepair(options, {
      local,
      exemplars,
      clock,
      limits,
      shardSizes: () => limits.shardSizesDigest,
      deletedTenants,
      files: machine.fileSystem,
      random: machine.random,
      logger: machine.logger.child({ component: "repair" }),
      bucket: bucket.bucketFor("ingester"),
      metrics: repairMetrics(registry),
      writeRepairedBlock: ingester.writeRepairedBlock,
      ring: rings.ingester,
      member: ingester.member,
      unreachable: () => new Set(cluster.reachability?.failing().keys()),
      // With its own connections and no guard, repair never counts against pushes or queries.
      connect: ({ instance: { id: instanceId, address, registeredAtMs: epochMs } }) =>
        connect(REPAIR_CALLS, { instanceId, address, epochMs }, rpc.clientOptions(), { clock }),
    });
    return { part: undefined, start: () => repair.start(), stop: () => repair.stop() };
  },
);

export function repairOptions({ config: { ingester, tsdb, distributor } }: Context): RepairOptions {
  return {
    enabled: ingester.repair.enabled,
    // No tenant's name begins with "~".
    directory: `${tsdb.dir}/~repair`,
    bytesPerSecondMax: ingester.repair.maxBytesPerSecond,
    intervalMs: ingester.repair.intervalMs,
    settleMs: distributor.remoteTimeoutMs + RING_DELAY_MS,
    blockBytes: REPAIR_BLOCK_BYTES,
    rangeMs: tsdb.blockRangeMs,
    retentionPeriodMs: tsdb.retentionPeriodMs,
  };
}
