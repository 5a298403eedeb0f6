import type { SourceRead } from "../storage/queryable.ts";
import type { QueryStage } from "./deadline.ts";

/** The cost of a query, filled in as it runs so that failed queries have stats too. */
export interface QueryStats {
  stage: QueryStage;
  queueMs: number;
  fetchMs: number;
  evaluationMs: number;
  /** CPU time of the worker threads. */
  cpuMs: number;
  fetchedSeries: number;
  fetchedChunks: number;
  fetchedChunkBytes: number;
  readonly fromIngesters: FetchedPart;
  readonly fromBlocks: FetchedPart;
  /** ULIDs of the blocks that were read. */
  readonly blocks: Set<string>;
  /** Resolutions of those blocks; 0: raw. */
  readonly resolutionsMs: Set<number>;
  /** Digests of the state that the result was computed from (blocks/state-digests.ts). */
  readonly views: Set<string>;
  /** Object storage traffic, excluding cache hits. */
  bucketRequests: number;
  bucketBytes: number;
  /** Includes samples of decoded chunks outside the query's range. */
  decodedSamples: number;
  /** Most samples held at once. */
  peakSamples: number;
  /** Splits (slices of an instant query) that have run, and the number scheduled so far. */
  pieces: number;
  piecesWanted: number;
  /** Summed over all splits. */
  shards: number;
  /** Results cache hits and misses, in steps. */
  cachedSteps: number;
  askedSteps: number;
  /** The same in bytes of JSON. */
  cachedBytes: number;
  askedBytes: number;
  /** From the index, if admission estimated the query. */
  estimatedSeries: number;
}

/** Counted before sources are merged and deduplicated. */
export interface FetchedPart {
  series: number;
  chunks: number;
  chunkBytes: number;
}

export function addSourceRead(stats: QueryStats, read: SourceRead): void {
  const part = read.source === "blocks" ? stats.fromBlocks : stats.fromIngesters;
  part.series += read.series;
  part.chunks += read.chunks;
  part.chunkBytes += read.chunkBytes;
  for (const ulid of read.blocks) stats.blocks.add(ulid);
  for (const resolutionMs of read.resolutionsMs) stats.resolutionsMs.add(resolutionMs);
  stats.bucketRequests += read.bucketRequests;
  stats.bucketBytes += read.bucketBytes;
}

/** The stats of a split, shard or remote call that count towards its parent. */
export interface ChildStats
  extends Pick<
    QueryStats,
    (typeof SUMMED)[number] | "fromIngesters" | "fromBlocks" | "peakSamples"
  > {
  readonly pieces?: number;
  readonly blocks: Iterable<string>;
  readonly views: Iterable<string>;
  readonly resolutionsMs: Iterable<number>;
}

export function addChildStats(stats: QueryStats, child: ChildStats): void {
  stats.pieces += child.pieces ?? 0;
  for (const name of SUMMED) stats[name] += child[name];
  for (const part of ["fromIngesters", "fromBlocks"] as const) {
    stats[part].series += child[part].series;
    stats[part].chunks += child[part].chunks;
    stats[part].chunkBytes += child[part].chunkBytes;
  }
  for (const ulid of child.blocks) stats.blocks.add(ulid);
  for (const view of child.views) stats.views.add(view);
  for (const resolutionMs of child.resolutionsMs) stats.resolutionsMs.add(resolutionMs);
  stats.peakSamples = Math.max(stats.peakSamples, child.peakSamples);
}

const SUMMED = [
  "queueMs",
  "fetchMs",
  "evaluationMs",
  "cpuMs",
  "fetchedSeries",
  "fetchedChunks",
  "fetchedChunkBytes",
  "bucketRequests",
  "bucketBytes",
  "decodedSamples",
  "shards",
] as const satisfies readonly (keyof QueryStats)[];

export function newQueryStats(): QueryStats {
  return {
    stage: "query queue",
    queueMs: 0,
    fetchMs: 0,
    evaluationMs: 0,
    cpuMs: 0,
    fetchedSeries: 0,
    fetchedChunks: 0,
    fetchedChunkBytes: 0,
    fromIngesters: { series: 0, chunks: 0, chunkBytes: 0 },
    fromBlocks: { series: 0, chunks: 0, chunkBytes: 0 },
    blocks: new Set(),
    resolutionsMs: new Set(),
    views: new Set(),
    bucketRequests: 0,
    bucketBytes: 0,
    decodedSamples: 0,
    peakSamples: 0,
    pieces: 0,
    piecesWanted: 0,
    shards: 0,
    cachedSteps: 0,
    askedSteps: 0,
    cachedBytes: 0,
    askedBytes: 0,
    estimatedSeries: 0,
  };
}

/** For `stats=all`. */
export function cacheStats(stats: QueryStats): unknown {
  const { cachedSteps, askedSteps, cachedBytes, askedBytes } = stats;
  return {
    hitSteps: cachedSteps,
    missSteps: askedSteps,
    hitBytes: cachedBytes,
    missBytes: askedBytes,
  };
}

/** For `stats=all`. */
export function storageStats(stats: QueryStats): unknown {
  const { fromIngesters, fromBlocks, bucketRequests, bucketBytes } = stats;
  return {
    ingesters: fromIngesters,
    blocks: { ...fromBlocks, count: stats.blocks.size, resolutions: resolutionTexts(stats) },
    bucket: { requests: bucketRequests, bytes: bucketBytes },
  };
}

/** "raw", "5m", "1h", finest first; empty where no block was read. */
export function resolutionTexts({ resolutionsMs }: QueryStats): string[] {
  return [...resolutionsMs]
    .sort((left, right) => left - right)
    .map((resolutionMs) => {
      if (resolutionMs === 0) return "raw";
      const minutes = resolutionMs / 60_000;
      return minutes % 60 === 0 ? `${minutes / 60}h` : `${minutes}m`;
    });
}
