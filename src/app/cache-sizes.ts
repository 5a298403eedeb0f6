/** The default sizes of the in-memory caches suit 4 GiB. With less memory, those that nobody has set shrink in proportion. */
import type { Config } from "../config/config.ts";

const DEFAULTS_MEMORY_BYTES = 4 * 2 ** 30;
const STORE = "blocks_storage.bucket_store";

type CacheConfig = Config["storeGateway"]["indexCache"];

export function withCacheSizes(
  config: Config,
  explicit: ReadonlySet<string>,
  memoryBytes = Infinity,
): Config {
  if (memoryBytes >= DEFAULTS_MEMORY_BYTES) return config;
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
