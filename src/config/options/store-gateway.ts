/** Store-gateway: how blocks of the bucket are served. */
import { duration, int, path } from "../option.ts";
import { cacheOptions } from "./cache.ts";

const store = "blocks_storage.bucket_store";

export const storeGatewayOptions = {
  syncDir: path({
    yaml: `${store}.sync_dir`,
    default: "",
    underDataDir: "tsdb-sync",
    doc: "Directory of index headers: a small part of the index of each block. They are fetched again if they are gone.",
  }),
  syncIntervalMs: duration({
    yaml: `${store}.sync_interval`,
    default: "15m",
    min: 1000,
    doc: "How often a store-gateway looks for new blocks, to have their index headers before somebody asks.",
  }),
  blockSyncConcurrency: int({
    yaml: `${store}.block_sync_concurrency`,
    default: 4,
    min: 1,
    doc: "Index headers that are fetched at once.",
  }),
  ignoreBlocksWithinMs: duration({
    yaml: `${store}.ignore_blocks_within`,
    default: "10h",
    doc: "Index headers of blocks with younger samples are not fetched before somebody asks: these blocks are about to be compacted.",
  }),
  ignoreDeletionMarksDelayMs: duration({
    yaml: `${store}.ignore_deletion_mark_delay`,
    flag: "blocks-storage.bucket-store.ignore-deletion-marks-delay",
    default: "1h",
    doc: "How long a block is served after it was marked for deletion. Shorter than `compactor.deletion_delay`.",
  }),
  indexHeaderIdleTimeoutMs: duration({
    yaml: `${store}.index_header.lazy_loading_idle_timeout`,
    aliases: [`${store}.index_header_lazy_loading_idle_timeout`],
    default: "20m",
    min: 1000,
    doc: "An index header that nobody has asked for so long leaves memory and stays on disk. (Mimir's default is 1h.)",
  }),
  maxConcurrent: int({
    yaml: `${store}.max_concurrent`,
    default: 200,
    min: 1,
    doc: "Requests of queriers that a store-gateway answers at once; more wait.",
  }),
  maxConcurrentQueueTimeoutMs: duration({
    yaml: `${store}.max_concurrent_queue_timeout`,
    default: "5s",
    min: 1,
    doc: "How long a request may wait for its turn.",
  }),
  bucketIndexMaxStalePeriodMs: duration({
    yaml: `${store}.bucket_index.max_stale_period`,
    default: "1h",
    min: 60_000,
    doc: "While the bucket does not answer, queries of old samples go on for so long with what is known of it. An index that no compactor has written for so long is replaced by a listing of the bucket.",
  }),
  indexCache: cacheOptions(`${store}.index_cache`, {
    what: "parts of the indexes of blocks",
    sizeMax: "256MiB",
  }),
  chunksCache: cacheOptions(`${store}.chunks_cache`, {
    what: "chunks of blocks",
    sizeMax: "256MiB",
  }),
};
