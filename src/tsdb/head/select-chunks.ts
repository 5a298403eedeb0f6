import { OpError } from "../../base/errors.ts";
import type { CollectedSeries, CollectFailure, HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../../storage/encoded-series.ts";
import type { SelectRequest } from "../../storage/queryable.ts";
import type { HeadChunkFiles } from "../head-chunks/head-chunk-files.ts";
import { selectRefs } from "./select-refs.ts";

/** The matching series of a head with their chunks, from the kernel and the head-chunk files. */
export function selectChunks(
  reader: HeadReader,
  files: HeadChunkFiles,
  matchers: readonly CompiledMatcher[],
  request: SelectRequest,
): Promise<EncodedSeriesSet> {
  return chunksOfRefs(reader, files, selectRefs(reader, matchers), request);
}

export async function chunksOfRefs(
  reader: HeadReader,
  files: HeadChunkFiles,
  refs: Uint32Array,
  request: Omit<SelectRequest, "matchers">,
): Promise<EncodedSeriesSet> {
  if (refs.length === 0) return emptySeriesSet();
  const collected = reader.collect(refs, {
    minTimeMs: request.minTimeMs,
    maxTimeMs: request.maxTimeMs,
    newestOnly: request.hints?.newestOnly === true,
    shard: request.shard,
    ...(request.labelsWanted ? { labelsWanted: request.labelsWanted } : {}),
    ...request.limits,
  });
  if (typeof collected === "string") throw limitError(collected, request.limits);
  return withClosedChunks(files, collected);
}

/** Reads the closed chunks from their files, in front of the bytes that the kernel gave. */
async function withClosedChunks(
  files: HeadChunkFiles,
  collected: CollectedSeries,
): Promise<EncodedSeriesSet> {
  const { chunkFiles, data: openData, ...set } = collected;
  const closed = indicesOfClosed(chunkFiles);
  if (closed.length === 0) return { ...set, data: openData };
  const ranges = {
    files: pick(chunkFiles, closed),
    offsets: pick(set.chunkByteOffsets, closed),
    lengths: pick(set.chunkByteLengths, closed),
  };
  const { data, starts } = await files.readRanges(ranges, openData.length);
  const openAt = data.length - openData.length;
  data.set(openData, openAt);
  const offsets = set.chunkByteOffsets;
  for (let chunk = 0; chunk < chunkFiles.length; chunk++) {
    if (chunkFiles[chunk] === 0) offsets[chunk] = (offsets[chunk] as number) + openAt;
  }
  for (let i = 0; i < closed.length; i++) offsets[closed[i] as number] = starts[i] as number;
  return { ...set, data };
}

function indicesOfClosed(chunkFiles: Uint32Array): Uint32Array {
  let count = 0;
  for (const file of chunkFiles) if (file !== 0) count++;
  const indices = new Uint32Array(count);
  let at = 0;
  for (let chunk = 0; chunk < chunkFiles.length; chunk++) {
    if (chunkFiles[chunk] !== 0) indices[at++] = chunk;
  }
  return indices;
}

function pick(column: Uint32Array, indices: Uint32Array): Uint32Array {
  const picked = new Uint32Array(indices.length);
  for (let i = 0; i < indices.length; i++) picked[i] = column[indices[i] as number] as number;
  return picked;
}

function limitError(failure: CollectFailure, limits: SelectRequest["limits"]): OpError {
  switch (failure) {
    case "too-many-series":
      return new OpError(
        "max-series-per-query",
        `the query exceeded the maximum number of series (limit: ${limits.seriesMax} series) (err-mimir-max-series-per-query). Narrow the selectors or the time range, or raise the per-tenant limit with -querier.max-fetched-series-per-query`,
      );
    case "too-many-chunks":
      return new OpError(
        "max-chunks-per-query",
        `the query exceeded the maximum number of chunks (limit: ${limits.chunksMax} chunks) (err-mimir-max-chunks-per-query). Narrow the selectors or the time range, or raise the per-tenant limit with -querier.max-fetched-chunks-per-query`,
      );
    case "too-many-bytes":
      return new OpError(
        "max-chunks-bytes-per-query",
        `the query exceeded the aggregated chunks size limit (limit: ${limits.chunkBytesMax} bytes) (err-mimir-max-chunks-bytes-per-query). Narrow the selectors or the time range, or raise the per-tenant limit with -querier.max-fetched-chunk-bytes-per-query`,
      );
  }
}
