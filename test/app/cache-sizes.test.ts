import assert from "node:assert/strict";
import { test } from "node:test";
import { withCacheSizes } from "../../src/app/cache-sizes.ts";
import { defaultConfig } from "../../src/config/defaults.ts";

const MIB = 2 ** 20;

function sizesMib(memoryMib: number, explicit: readonly string[] = []): number[] {
  const config = withCacheSizes(defaultConfig(), new Set(explicit), memoryMib * MIB);
  const { indexCache, chunksCache, selectionCacheBytes } = config.storeGateway;
  const caches = [config.queryFrontend.resultsCache, indexCache, chunksCache];
  return [...caches.map((one) => one.inmemorySizeMaxBytes), selectionCacheBytes].map(
    (bytes) => bytes / MIB,
  );
}

test("default caches shrink with the memory, and never grow", () => {
  assert.deepEqual(sizesMib(512), [32, 32, 32, 8]);
  assert.deepEqual(sizesMib(65_536), [256, 256, 256, 64]);
});

test("a size that was set stays", () => {
  const keys = [
    "frontend.results_cache.inmemory.max_size_bytes",
    "blocks_storage.bucket_store.index_cache.inmemory.max_size_bytes",
    "blocks_storage.bucket_store.chunks_cache.inmemory.max_size_bytes",
    "blocks_storage.bucket_store.selection_cache.max_size_bytes",
  ];
  assert.deepEqual(sizesMib(512, keys), [256, 256, 256, 64]);
});
