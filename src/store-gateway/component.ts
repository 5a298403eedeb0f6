/** The store-gateway with all that belongs to it: what the composition root builds, starts and stops. */

import type { Registry } from "prom-client";
import type { Clock } from "../base/clock.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";
import type { BlockOwners } from "../blocks/block-owners.ts";
import type { BucketIndexes } from "../blocks/bucket-indexes.ts";
import type { Cache } from "../cache/cache.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { STORE_GATEWAY_DEFAULTS, type StoreGatewayOptions } from "./options.ts";
import { RANGE_CACHE_DEFAULTS, RangeCache, type RangeCacheOptions } from "./range-cache.ts";
import { StoreGateway, type StoreGatewayStatus } from "./store-gateway.ts";

export interface StoreGatewayComponentOptions extends Partial<StoreGatewayOptions> {
  readonly ranges?: Partial<RangeCacheOptions>;
}

export interface StoreGatewayComponentDependencies {
  readonly bucket: Bucket;
  readonly indexes: Pick<BucketIndexes, "get" | "peek">;
  /** Absent: this gateway looks after all blocks. */
  readonly ring?: { readonly owners: BlockOwners; readonly instanceId: string };
  /** For ranges of indexes and of chunks. Absent: the bucket is as near as a cache would be. Whoever opened them closes them. */
  readonly indexCache?: Cache | undefined;
  readonly chunksCache?: Cache | undefined;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: Registry;
  readonly slicer?: TimeSlicer;
  readonly memory?: ProcessMemory;
}

export class StoreGatewayComponent {
  /** For queriers of this process; storeGatewayRoutes serves those of others. */
  readonly gateway: StoreGateway;

  constructor(options: StoreGatewayComponentOptions, deps: StoreGatewayComponentDependencies) {
    const { ranges, ...own } = options;
    const rangeCache = (cache: Cache | undefined): RangeCache | undefined =>
      cache && new RangeCache({ ...RANGE_CACHE_DEFAULTS, ...ranges }, cache);
    const { ring } = deps;
    this.gateway = new StoreGateway(
      { ...STORE_GATEWAY_DEFAULTS, ...own },
      {
        ...deps,
        owns: (tenant, ulid) => ring?.owners.isOwner(ring.instanceId, tenant, ulid) ?? true,
        onOwnersChange: (listener) => ring?.owners.onChange(listener),
        indexCache: rangeCache(deps.indexCache),
        chunksCache: rangeCache(deps.chunksCache),
      },
    );
  }

  /** It answers from now on; the headers of the blocks that it looks after follow within minutes. */
  start(): Promise<void> {
    return this.gateway.start();
  }

  stop(): Promise<void> {
    return this.gateway.stop();
  }

  get status(): StoreGatewayStatus {
    return this.gateway.status;
  }
}
