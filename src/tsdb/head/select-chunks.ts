import { OpError } from "../../base/errors.ts";
import { copyBytes, finish, inSteps, perform, type Share, type Work } from "../../base/work.ts";
import type { CollectedSeries } from "../../kernel/host/collected-series.ts";
import type { CollectFailure, HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../../storage/encoded-series.ts";
import type { SelectRequest } from "../../storage/queryable.ts";
import type { ByteRanges, HeadChunkFiles, RangeBytes } from "../head-chunks/head-chunk-files.ts";
import { selectRefs } from "./select-refs.ts";

type Request = Omit<SelectRequest, "matchers">;

const STEP_CHUNKS = 32_768;

/** The matching series of a head with their chunks, from the kernel and the head-chunk files. */
export async function selectChunks(
  reader: HeadReader,
  files: HeadChunkFiles,
  matchers: Work<readonly CompiledMatcher[]>,
  request: SelectRequest,
): Promise<EncodedSeriesSet> {
  const { share } = request;
  const found = await perform(collectMatching(reader, matchers, request), share);
  return found === undefined ? emptySeriesSet() : await withClosedChunks(files, found, share);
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
  /** Indices of the chunks that lie in files, and where. */
  readonly closed: Uint32Array;
  readonly ranges: ByteRanges;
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
    ...request.limits,
  });
  if (typeof series === "string") throw limitError(series, request.limits);
  const { chunkFiles, chunkByteOffsets, chunkByteLengths } = series;
  let count = 0;
  yield* inSteps(chunkFiles.length, 4 * STEP_CHUNKS, (from, to) => {
    for (let chunk = from; chunk < to; chunk++) if (chunkFiles[chunk] !== 0) count++;
  });
  const column = (): Uint32Array => new Uint32Array(count);
  const [closed, files, offsets, lengths] = [column(), column(), column(), column()];
  let at = 0;
  yield* inSteps(count > 0 ? chunkFiles.length : 0, STEP_CHUNKS, (from, to) => {
    for (let chunk = from; chunk < to; chunk++) {
      if (chunkFiles[chunk] === 0) continue;
      closed[at] = chunk;
      files[at] = chunkFiles[chunk] as number;
      offsets[at] = chunkByteOffsets[chunk] as number;
      lengths[at++] = chunkByteLengths[chunk] as number;
    }
  });
  return { series, closed, ranges: { files, offsets, lengths } };
}

/** Reads the closed chunks from their files, in front of the bytes that the kernel gave. */
async function withClosedChunks(
  files: HeadChunkFiles,
  found: Found,
  share: Share | undefined,
): Promise<EncodedSeriesSet> {
  const { chunkFiles: _, ...set } = found.series;
  if (found.closed.length === 0) return set;
  const read = await files.readRanges(found.ranges, set.data.length, share);
  await perform(placeChunks(found, read), share);
  return { ...set, data: read.data };
}

function* placeChunks({ series, closed }: Found, { data, starts }: RangeBytes): Work<void> {
  const { chunkFiles, chunkByteOffsets: offsets } = series;
  const openAt = data.length - series.data.length;
  yield* copyBytes(series.data, data, openAt);
  yield* inSteps(chunkFiles.length, STEP_CHUNKS, (from, to) => {
    for (let chunk = from; chunk < to; chunk++) {
      if (chunkFiles[chunk] === 0) offsets[chunk] = (offsets[chunk] as number) + openAt;
    }
  });
  yield* inSteps(closed.length, STEP_CHUNKS, (from, to) => {
    for (let i = from; i < to; i++) offsets[closed[i] as number] = starts[i] as number;
  });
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
