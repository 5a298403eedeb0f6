/** The compactor and its member of the ring. */
import { instanceId } from "../cluster/ring-names.ts";
import { CompactorComponent } from "../compactor/component.ts";
import { ringOwnership } from "../compactor/ownership.ts";
import { deletionState } from "../replication/deletion-state.ts";
import { RetentionHolds } from "../ruler/store/retention-hold.ts";
import { compactorOptions } from "./compactor-options.ts";
import { deletionConfirmations } from "./deletion-confirmations.ts";
import { membership } from "./membership.ts";
import { type Module, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";
import { changesHook } from "./storage-modules.ts";

const module = moduleOf<Parts>();

export const compactorModules: readonly Module<Parts>[] = [
  module("compactorRing", ["rings", "rpc"], (context, { rings, rpc }) =>
    membership("compactor", rings.shardingMember("compactor"), context, rpc),
  ),

  module("deletionConfirmations", ["bucket", "rings", "rpc", "ingester?"], ({ machine }, parts) => {
    const { awaited, close } = deletionConfirmations(parts, machine.clock);
    return { part: awaited, stop: close };
  }),

  module(
    "compactor",
    [
      "dataDir",
      "limits",
      "bucket",
      "bucketGate",
      "http",
      "gate",
      "cluster",
      "rings",
      "compactorRing",
      "deletedTenants",
      "bucketIndexes?",
      "deletionConfirmations",
    ],
    ({ config, machine, registry }, parts) => {
      const { limits, bucket, http, cluster, rings, deletedTenants, bucketIndexes } = parts;
      const id = instanceId("compactor", config, machine.hostName);
      const shardSizeOf = (tenant: string): number =>
        limits.forTenant(tenant).compactorTenantShardSize;
      // A single process has only one clock.
      const options = {
        ...compactorOptions(config),
        ...(cluster.isSingleProcess && { clockSkewMs: 0 }),
      };
      const holds = new RetentionHolds(bucket.bucketFor("compactor"), machine.clock);
      const part = new CompactorComponent(options, {
        ...machine,
        files: machine.fileSystem,
        logger: machine.logger.child({ component: "compactor" }),
        registry,
        limits,
        deletedTenants,
        indexes: bucketIndexes,
        awaitedIngesters: parts.deletionConfirmations,
        ruleHold: (tenant, signal) => holds.of(tenant, signal),
        bucket: bucket.bucketFor("compactor"),
        ...(cluster.isSingleProcess
          ? {}
          : { ownership: ringOwnership(rings.compactor, id, shardSizeOf) }),
      });
      // Other processes list the deleted tenants when this changes.
      deletedTenants.onRefresh(() =>
        parts.compactorRing.publishState({
          deletedTenants: deletionState(deletedTenants).deletedTenants,
        }),
      );
      http.routes((app) => {
        app.addHook("preHandler", changesHook(parts));
        part.registerRoutes(app);
      });
      return {
        part,
        start: () => part.start(),
        stop: () => part.stop(),
        discard: () => part.stop(),
      };
    },
  ),
];
