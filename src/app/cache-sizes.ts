/** The default sizes of the in-memory caches suit 4 GiB. With less memory, those that nobody has set shrink in proportion, as do the stores of exemplars and metadata below 8 GiB. */
import type { Config } from "../config/config.ts";

const DEFAULTS_MEMORY_BYTES = 4 * 2 ** 30;
const EXEMPLAR_METADATA_SHARE = 1 / 32;
const STORE = "blocks_storage.bucket_store";

type CacheConfig = Config["storeGateway"]["indexCache"];

export function withCacheSizes(
  config: Config,
  explicit: ReadonlySet<string>,
  memoryBytes = Infinity,
): Config {
  const fitted = (key: string, bytes: number): number =>
    explicit.has(key) ? bytes : Math.min(bytes, Math.floor(memoryBytes * EXEMPLAR_METADATA_SHARE));
  const ingester = {
    ...config.ingester,
    maxExemplarsSizeBytes: fitted(
      "ingester.max_exemplars_size",
      config.ingester.maxExemplarsSizeBytes,
    ),
    maxMetadataSizeBytes: fitted(
      "ingester.max_metadata_size",
      config.ingester.maxMetadataSizeBytes,
    ),
  };
  if (memoryBytes >= DEFAULTS_MEMORY_BYTES) return { ...config, ingester };
  const size = (key: string, bytes: number): number =>
    explicit.has(`${key}.max_size_bytes`)
      ? bytes
      : Math.floor(bytes * (memoryBytes / DEFAULTS_MEMORY_BYTES));
  const cache = (key: string, one: CacheConfig): CacheConfig => ({
    ...one,
    inmemorySizeMaxBytes: size(`${key}.inmemory`, one.inmemorySizeMaxBytes),
  });
  const { queryFrontend, storeGateway } = config;
  return {
    ...config,
    ingester,
    queryFrontend: {
      ...queryFrontend,
      resultsCache: cache("frontend.results_cache", queryFrontend.resultsCache),
    },
    storeGateway: {
      ...storeGateway,
      selectionCacheBytes: size(`${STORE}.selection_cache`, storeGateway.selectionCacheBytes),
      indexCache: cache(`${STORE}.index_cache`, storeGateway.indexCache),
      chunksCache: cache(`${STORE}.chunks_cache`, storeGateway.chunksCache),
    },
  };
}
