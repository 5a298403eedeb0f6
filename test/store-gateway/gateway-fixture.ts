import { Registry } from "prom-client";
import { BUCKET_INDEXES_DEFAULTS, BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import type { Cache } from "../../src/cache/cache.ts";
import { MemoryCache } from "../../src/cache/memory-cache.ts";
import type { SelectRequest } from "../../src/storage/queryable.ts";
import {
  StoreGatewayComponent,
  type StoreGatewayComponentDependencies,
} from "../../src/store-gateway/component.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { type BucketCall, MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { cutChunks, type SeriesFixture } from "../testkit/series-set.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { columnsOf } from "../testkit/xor.ts";

export const DIRECTORY = "data/tsdb-sync";

export interface GatewayFixtureOptions {
  readonly isCached?: boolean;
  readonly ring?: StoreGatewayComponentDependencies["ring"];
  readonly clock?: TestClock;
  readonly files?: MemoryFileSystem;
  readonly bucket?: MemoryBucket;
  readonly concurrentMax?: number;
  readonly memory?: StoreGatewayComponentDependencies["memory"];
}

export type GatewayFixture = ReturnType<typeof newGateway>;

export function newGateway(options: GatewayFixtureOptions = {}) {
  const { isCached = true, ring, files = new MemoryFileSystem() } = options;
  const clock = options.clock ?? new TestClock();
  const bucket = options.bucket ?? new MemoryBucket(clock);
  const logger = new MemoryLogger();
  const registry = new Registry();
  const common = { bucket, clock, logger, registry };
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, common);
  const newCache = (): Cache | undefined =>
    isCached ? new MemoryCache({ sizeMaxBytes: 1 << 24 }, clock) : undefined;
  const component = new StoreGatewayComponent(
    {
      directory: DIRECTORY,
      concurrentMax: options.concurrentMax ?? 10,
      ...(!isCached && { headerCacheBytes: 0 }),
      ranges: { pageBytes: 1024, gapBytesMax: 4096 },
    },
    {
      ...common,
      ...{ files, indexes, indexCache: newCache(), chunksCache: newCache() },
      ...(options.memory && { memory: options.memory }),
      ...(ring === undefined ? {} : { ring }),
    },
  );
  const { gateway } = component;
  const calls: BucketCall[] = [];
  bucket.before = (call) => void calls.push(call);
  return { component, gateway, indexes, bucket, files, clock, logger, registry, calls };
}

/** Series with labels `__name__` and `pod`, a sample each 15 s. */
export function fixtures(count: number, samples = 300, fromMs = 0): SeriesFixture[] {
  return Array.from({ length: count }, (_, i) => ({
    labels: { __name__: i % 2 === 0 ? "up" : "requests_total", pod: `pod-${i}` },
    chunks: cutChunks(
      columnsOf(
        Array.from({ length: samples }, (__, k) => [fromMs + k * 15_000, i + k / 8] as const),
      ),
    ),
  }));
}

export const EVERYTHING: Omit<SelectRequest, "matchers"> = {
  minTimeMs: 0,
  maxTimeMs: 7_200_000,
  limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
};

export const UP = [{ type: "=", name: "__name__", value: "up" }] as const;
