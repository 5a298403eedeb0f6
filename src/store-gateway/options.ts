export interface StoreGatewayOptions {
  /** For index headers, which can be had again from the bucket. */
  readonly directory: string;
  readonly syncPeriodMs: number;
  /** Index headers that are fetched at the same time, for nobody who waits. */
  readonly syncsAtOnceMax: number;
  /** Blocks with samples younger than this are not fetched in advance: they will be compacted soon. */
  readonly ignoreBlocksWithinMs: number;
  /** Blocks that were marked for deletion longer ago are let go. */
  readonly ignoreDeletionMarksDelayMs: number;
  /** Index headers leave memory when they were not used for so long. */
  readonly headerIdleTimeoutMs: number;
  /** Requests that are answered at the same time; more wait. */
  readonly concurrentMax: number;
  /** Longest time that a request waits for its turn. */
  readonly waitMaxMs: number;
  /** Blocks of one request that are read at the same time. */
  readonly blocksAtOnceMax: number;
  /** Of decoded series with their verified chunks; 0: none are cached. */
  readonly selectionCacheBytes: number;
  /** Of the pages of index headers that lookups have read; 0: none are cached. */
  readonly headerCacheBytes: number;
  /** A directory has no index cache, so those pages also serve the indexes of lossless copies. */
  readonly isBucketLocal?: boolean;
}

const MINUTE_MS = 60_000;

export const STORE_GATEWAY_DEFAULTS: StoreGatewayOptions = {
  directory: "./data/tsdb-sync",
  syncPeriodMs: 15 * MINUTE_MS,
  syncsAtOnceMax: 4,
  ignoreBlocksWithinMs: 10 * 60 * MINUTE_MS,
  ignoreDeletionMarksDelayMs: 60 * MINUTE_MS,
  headerIdleTimeoutMs: 20 * MINUTE_MS,
  concurrentMax: 200,
  waitMaxMs: 5_000,
  blocksAtOnceMax: 32,
  selectionCacheBytes: 64 * 2 ** 20,
  headerCacheBytes: 8 * 2 ** 20,
};
