import { OpError } from "../../base/errors.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { copyBytes, finish, perform, type RequestBudget, type Work } from "../../base/work.ts";
import type { CollectedSeries } from "../../kernel/host/collected-series.ts";
import type { CollectFailure, HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import {
  type EncodedSeriesSet,
  emptySeriesSet,
  leaveOutChunks,
} from "../../storage/encoded-series.ts";
import type { SelectRequest } from "../../storage/queryable.ts";
import type { HeadChunkFiles } from "../head-chunks/head-chunk-files.ts";
import { IN_TAIL } from "../head-chunks/range-reader.ts";
import { selectRefs } from "./select-refs.ts";

type Request = Omit<SelectRequest, "matchers">;

const STEP_CHUNKS = 131_072;

/** The matching series of a head with their chunks, from the kernel and the head-chunk files. */
export async function selectChunks(
  reader: HeadReader,
  files: HeadChunkFiles,
  matchers: Work<readonly CompiledMatcher[]>,
  request: SelectRequest,
): Promise<EncodedSeriesSet> {
  const { budget } = request;
  const found = await perform(collectMatching(reader, matchers, request), budget);
  return found === undefined ? emptySeriesSet() : await withClosedChunks(files, found, budget);
}

/** For a few refs: the files are opened in the same tick. */
export async function chunksOfRefs(
  reader: HeadReader,
  files: HeadChunkFiles,
  refs: Uint32Array,
  request: Request,
): Promise<EncodedSeriesSet> {
  const found = finish(collect(reader, refs, request));
  return found === undefined ? emptySeriesSet() : await withClosedChunks(files, found, undefined);
}

interface Found {
  readonly series: CollectedSeries;
  readonly hasClosedChunks: boolean;
}

function* collectMatching(
  reader: HeadReader,
  matchers: Work<readonly CompiledMatcher[]>,
  request: Request,
): Work<Found | undefined> {
  return yield* collect(reader, yield* selectRefs(reader, yield* matchers), request);
}

function* collect(
  reader: HeadReader,
  refs: Uint32Array,
  request: Request,
): Work<Found | undefined> {
  if (refs.length === 0) return undefined;
  const series = yield* reader.collectInSteps(refs, {
    minTimeMs: request.minTimeMs,
    maxTimeMs: request.maxTimeMs,
    newestOnly: request.hints?.newestOnly === true,
    shard: request.shard,
    ...(request.labelsWanted ? { labelsWanted: request.labelsWanted } : {}),
    ...(request.labelsWithIds ? { labelsWanted: request.labelsWithIds, withIds: true } : {}),
    ...request.limits,
  });
  if (typeof series === "string") throw limitError(series, request.limits);
  return { series, hasClosedChunks: yield* hasClosed(series.chunkFiles) };
}

function* hasClosed(chunkFiles: Uint32Array): Work<boolean> {
  for (let chunk = 0; chunk < chunkFiles.length; chunk++) {
    if (chunkFiles[chunk] !== IN_TAIL) return true;
    if ((chunk + 1) % STEP_CHUNKS === 0) yield;
  }
  return false;
}

/** Reads the closed chunks from their files, in front of the bytes that the kernel gave. */
async function withClosedChunks(
  files: HeadChunkFiles,
  { series: { chunkFiles, ...set }, hasClosedChunks }: Found,
  budget: RequestBudget | undefined,
): Promise<EncodedSeriesSet> {
  if (!hasClosedChunks) return set;
  const { chunkByteOffsets: offsets, chunkByteLengths: lengths, data: tail } = set;
  const ranges = { files: chunkFiles, offsets, lengths };
  const { data, starts, corrupt } = await files.readChunks(ranges, tail.length, budget);
  await perform(copyBytes(tail, data, data.length - tail.length), budget);
  freeBytes([chunkFiles, offsets, tail]);
  const whole = { ...set, chunkByteOffsets: starts, data };
  return corrupt.length === 0 ? whole : leaveOutChunks(whole, new Set(corrupt));
}

export function limitError(failure: CollectFailure, limits: SelectRequest["limits"]): OpError {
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
