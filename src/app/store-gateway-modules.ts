/** The store-gateway and its member of the ring. */
import { relative } from "node:path";
import { OpError } from "../base/errors.ts";
import { BlockOwners } from "../blocks/block-owners.ts";
import { instanceId } from "../cluster/ring-names.ts";
import type { Config } from "../config/config.ts";
import type { Machine } from "../process/machine.ts";
import { StoreGatewayComponent } from "../store-gateway/component.ts";
import type { DataDirLock } from "../sys/data-dir-lock.ts";
import { membership } from "./membership.ts";
import { type Module, moduleOf } from "./module.ts";
import { storeGatewayOptions } from "./options.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

export const storeGatewayModules: readonly Module<Parts>[] = [
  module("storeGatewayRing", ["rings", "rpc"], (context, { rings, rpc }) =>
    membership("storeGateway", rings.shardingMember("storeGateway"), context, rpc),
  ),

  module(
    "storeGateway",
    ["dataDir", "limits", "bucket", "bucketIndexes", "caches", "rings", "rpc", "storeGatewayRing"],
    ({ config, machine, registry }, parts) => {
      const { limits, bucket, bucketIndexes, caches, rings, rpc } = parts;
      const { indexCache, chunksCache } = config.storeGateway;
      const part = new StoreGatewayComponent(storeGatewayOptions(config), {
        ...machine,
        files: machine.fileSystem,
        logger: machine.logger.child({ component: "store-gateway" }),
        registry,
        bucket: bucket.bucketFor("store-gateway"),
        indexes: bucketIndexes,
        indexCache: caches.openForBucket("index-cache", indexCache),
        chunksCache: caches.openForBucket("chunks-cache", chunksCache),
        ring: {
          owners: new BlockOwners(rings.storeGateway, limits),
          instanceId: instanceId("storeGateway", config, machine.hostName),
        },
      });
      rpc.serveStoreGateway(part.gateway);
      let lock: DataDirLock | undefined;
      return {
        part,
        start: async () => {
          lock = await lockSyncDirectory(config, machine);
          await part.start().catch(async (error: unknown) => {
            await lock?.release();
            throw error;
          });
        },
        stop: () => part.stop().finally(() => lock?.release()),
      };
    },
  ),
];

/** Two gateways would replace and delete each other's index headers. The data directory has a lock already. */
async function lockSyncDirectory(
  { dataDir, storeGateway: { syncDir } }: Config,
  machine: Machine,
): Promise<DataDirLock | undefined> {
  if (!relative(dataDir, syncDir).startsWith("..")) return undefined;
  return await machine.lockDirectory(syncDir).catch((error: unknown) => {
    if (error instanceof OpError && error.code === "data-dir-locked") throw error;
    // A gateway answers queries even if it cannot write there.
    return undefined;
  });
}
