/** The compactor and its member of the ring. */
import { instanceId } from "../cluster/ring-names.ts";
import { CompactorComponent } from "../compactor/component.ts";
import { ringOwnership } from "../compactor/ownership.ts";
import { membersLacking } from "../replication/capabilities.ts";
import { compactorOptions } from "./compactor-options.ts";
import { membership } from "./membership.ts";
import { type Module, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";
import { changesHook } from "./storage-modules.ts";

const module = moduleOf<Parts>();

export const compactorModules: readonly Module<Parts>[] = [
  module("compactorRing", ["rings", "rpc"], (context, { rings, rpc }) =>
    membership("compactor", rings.shardingMember("compactor"), context, rpc),
  ),

  module(
    "compactor",
    [
      "dataDir",
      "limits",
      "bucket",
      "bucketIdentity",
      "http",
      "gate",
      "cluster",
      "rings",
      "compactorRing",
      "deletedTenants",
      "bucketIndexes?",
    ],
    ({ config, machine, registry }, parts) => {
      const { limits, bucket, http, cluster, rings, deletedTenants, bucketIndexes } = parts;
      const id = instanceId("compactor", config, machine.hostName);
      const shardSizeOf = (tenant: string): number =>
        limits.forTenant(tenant).compactorTenantShardSize;
      const part = new CompactorComponent(compactorOptions(config), {
        ...machine,
        files: machine.fileSystem,
        logger: machine.logger.child({ component: "compactor" }),
        registry,
        limits: {
          forTenant: (tenant) => limits.forTenant(tenant),
          get version() {
            return limits.version;
          },
          // Our retention is not meant for another installation's bucket.
          get doubt() {
            return limits.doubt ?? parts.bucketIdentity.doubt;
          },
        },
        deletedTenants,
        indexes: bucketIndexes,
        bucket: bucket.bucketFor("compactor"),
        oldMembers: () => membersLacking(rings.all, "downsampled-v2"),
        ...(cluster.isSingleProcess
          ? {}
          : { ownership: ringOwnership(rings.compactor, id, shardSizeOf) }),
      });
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
