/**
 * A block's time range is that of its meta.json, widened to cover every chunk in its index. It is
 * recorded in the bucket index, from which queries, caches and the compactor all take it.
 */
import { memorySource } from "../base/byte-source.ts";
import { CorruptionError, OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { objectSource } from "../objstore/object-source.ts";
import { BlockHeader } from "../tsdb/block/block-header.ts";
import { selectSeries } from "../tsdb/block/select-series.ts";
import { readSeriesEntries } from "../tsdb/block/series-entries.ts";
import type { ListedBlock, ListedFile } from "./block-listing.ts";
import type { ChunkTimes, IndexedBlock } from "./bucket-index.ts";
import { INDEX_FILE } from "./layout.ts";

type Range = Pick<IndexedBlock, "minTimeMs" | "maxTimeMs">;

/** Bytes of index files that one listing reads. A background listing may exceed it by one file. */
const BUDGET_BYTES = { interactive: 16 << 20, background: 1 << 30, unlimited: Infinity };
/** A smaller index is fetched in one request, and counts as this size. */
const SMALL_BYTES = 1 << 20;
const UNAVAILABLE_MAX = 3;
const SERIES_PER_BATCH = 4096;
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

export type Effort = keyof typeof BUDGET_BYTES;

interface MeasureOptions {
  readonly listed: ReadonlyMap<string, ListedBlock>;
  /** From another index, whose measurements are reused. */
  readonly earlier: readonly IndexedBlock[];
  readonly effort: Effort;
  readonly signal: AbortSignal | undefined;
}

export interface MeasuredBlocks {
  readonly blocks: readonly IndexedBlock[];
  /** Why each of these blocks may have samples outside its range. */
  readonly unmeasured: ReadonlyMap<string, string>;
}

export async function measureBlocks(
  bucket: Bucket,
  blocks: readonly IndexedBlock[],
  { listed, earlier, effort, signal }: MeasureOptions,
): Promise<MeasuredBlocks> {
  const recorded = new Map(earlier.map(({ ulid, chunkTimes }) => [ulid, chunkTimes]));
  const found = new Map<string, ChunkTimes>();
  const unmeasured = new Map<string, string>();
  let leftBytes = BUDGET_BYTES[effort];
  let unavailableCount = 0;
  // Newest first, so that a large import does not hold up current compaction.
  for (const block of blocks.toSorted((left, right) => right.maxTimeMs - left.maxTimeMs)) {
    const { ulid } = block;
    const file = listed.get(ulid)?.files.get(INDEX_FILE);
    if (file === undefined || block.isIngested) continue;
    const indexId = `${Math.floor(file.modifiedMs)}-${file.sizeBytes}`;
    const known = [block.chunkTimes, recorded.get(ulid)].find((one) => one?.indexId === indexId);
    const costBytes = Math.max(file.sizeBytes, SMALL_BYTES);
    if (known !== undefined) found.set(ulid, known);
    else if (leftBytes < (effort === "background" ? 1 : costBytes)) {
      unmeasured.set(ulid, "a later cleanup reads its index");
    } else {
      try {
        const range = await readRange(bucket, file, block.maxTimeMs, signal);
        found.set(ulid, { indexId, ...(range && { range }) });
        leftBytes -= costBytes;
      } catch (error) {
        if (!(error instanceof OpError)) throw error;
        // A corrupt index fails its queries and jobs. It is read again when it is replaced.
        if (error instanceof CorruptionError) found.set(ulid, { indexId });
        else unmeasured.set(ulid, error.message);
        if (error.code === "object-storage-unavailable") unavailableCount++;
        leftBytes = unavailableCount < UNAVAILABLE_MAX ? leftBytes - SMALL_BYTES : 0;
      }
    }
  }
  const measured = blocks.map((block) => {
    const chunkTimes = found.get(block.ulid);
    if (chunkTimes === undefined || chunkTimes === block.chunkTimes) return block;
    return { ...widened(block, chunkTimes.range), chunkTimes };
  });
  return { blocks: measured, unmeasured };
}

export function widened<Block extends Range>(block: Block, range: Range | undefined): Block {
  if (range === undefined) return block;
  return {
    ...block,
    minTimeMs: Math.min(block.minTimeMs, range.minTimeMs),
    maxTimeMs: Math.max(block.maxTimeMs, range.maxTimeMs),
  };
}

/** Half-open. Undefined: there are no chunks. */
async function readRange(
  bucket: Bucket,
  { key, sizeBytes }: ListedFile,
  openEndMs: number,
  signal: AbortSignal | undefined,
): Promise<Range | undefined> {
  const object = objectSource(bucket, key, sizeBytes);
  const index =
    sizeBytes > SMALL_BYTES ? object : memorySource(key, await object.read(0, sizeBytes, signal));
  const open = { index, header: await BlockHeader.open(index, signal) };
  const refs = await selectSeries(open, [], { signal });
  const filter = { ...ALL_TIME, repair: { openEndMs } };
  let [firstMs, lastMs] = [Infinity, -Infinity];
  for (let from = 0; from < refs.length; from += SERIES_PER_BATCH) {
    const batch = refs.subarray(from, from + SERIES_PER_BATCH);
    const entries = await readSeriesEntries(open, batch, filter, { signal });
    for (const timeMs of entries.chunkMinTimesMs) firstMs = Math.min(firstMs, timeMs);
    for (const timeMs of entries.chunkMaxTimesMs) lastMs = Math.max(lastMs, timeMs);
  }
  return firstMs > lastMs ? undefined : { minTimeMs: safe(firstMs), maxTimeMs: safe(lastMs + 1) };
}

/** The bucket index holds only safe integers. */
function safe(timeMs: number): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(timeMs, Number.MAX_SAFE_INTEGER));
}
