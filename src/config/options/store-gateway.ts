/** Store-gateway: how blocks of the bucket are served. */
import { duration, int, path, size } from "../../base/options/option.ts";
import { cacheOptions } from "./cache.ts";

const store = "blocks_storage.bucket_store";

export const storeGatewayOptions = {
  syncDir: path({
    yaml: `${store}.sync_dir`,
    default: "",
    underDataDir: "tsdb-sync",
    doc: "Directory for index headers, a small part of each block's index. Missing ones are downloaded again.",
  }),
  syncIntervalMs: duration({
    yaml: `${store}.sync_interval`,
    default: "15m",
    min: 1000,
    doc: "How often a store-gateway syncs with the bucket, to download the index headers of new blocks before they are queried.",
  }),
  blockSyncConcurrency: int({
    yaml: `${store}.block_sync_concurrency`,
    default: 4,
    min: 1,
    doc: "Maximum number of index headers downloaded concurrently.",
  }),
  ignoreBlocksWithinMs: duration({
    yaml: `${store}.ignore_blocks_within`,
    default: "10h",
    doc: "Index headers of blocks with samples more recent than this are downloaded only on demand, because these blocks are about to be compacted.",
  }),
  ignoreDeletionMarksDelayMs: duration({
    yaml: `${store}.ignore_deletion_mark_delay`,
    flag: "blocks-storage.bucket-store.ignore-deletion-marks-delay",
    default: "1h",
    doc: "How long a block is served after it was marked for deletion. Keep it shorter than `compactor.deletion_delay`.",
  }),
  indexHeaderIdleTimeoutMs: duration({
    yaml: `${store}.index_header.lazy_loading_idle_timeout`,
    aliases: [`${store}.index_header_lazy_loading_idle_timeout`],
    default: "20m",
    min: 1000,
    doc: "Idle time after which an index header is unloaded from memory. Its file stays on disk. (Mimir's default is 1h.)",
  }),
  maxConcurrent: int({
    yaml: `${store}.max_concurrent`,
    default: 200,
    min: 1,
    doc: "Maximum number of querier requests that a store-gateway serves concurrently; the rest are queued.",
  }),
  maxConcurrentQueueTimeoutMs: duration({
    yaml: `${store}.max_concurrent_queue_timeout`,
    default: "5s",
    min: 1,
    doc: "How long a request may wait in the queue.",
  }),
  bucketIndexMaxStalePeriodMs: duration({
    yaml: `${store}.bucket_index.max_stale_period`,
    default: "1h",
    min: 60_000,
    doc: "How long queries may use a stale view of the bucket while it is unreachable. A bucket index that no compactor has updated for this long is replaced by a bucket listing.",
  }),
  selectionCacheBytes: size({
    yaml: `${store}.selection_cache.max_size_bytes`,
    default: "64MiB",
    doc: "Memory for the decoded series and verified chunks of selectors that are queried repeatedly. 0 disables the cache. With less than 4 GiB of memory, the default shrinks in proportion.",
  }),
  indexCache: cacheOptions(`${store}.index_cache`, {
    what: "block index entries",
    sizeMax: "256MiB",
  }),
  chunksCache: cacheOptions(`${store}.chunks_cache`, {
    what: "block chunks",
    sizeMax: "256MiB",
  }),
};
