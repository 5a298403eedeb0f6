/** The store-gateway and its member of the ring. */
import { BlockOwners } from "../blocks/block-owners.ts";
import { instanceId } from "../cluster/ring-names.ts";
import { StoreGatewayComponent } from "../store-gateway/component.ts";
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
      return { part, start: () => part.start(), stop: () => part.stop() };
    },
  ),
];
