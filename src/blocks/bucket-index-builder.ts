/**
 * A bucket index made from what lies in the bucket: two listings, and one meta.json for each block that was not known before.
 */

import { z } from "zod";
import { CorruptionError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { TOMBSTONES_FILE } from "../tsdb/block/block-files.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { parseBlockMeta } from "../tsdb/block/block-meta-json.ts";
import { type ListedBlock, listBlocks } from "./block-listing.ts";
import type {
  BucketIndex,
  DamagedBlock,
  IndexedBlock,
  IndexedDeletionMark,
} from "./bucket-index.ts";
import { tombstonesVersion } from "./bucket-tombstones.ts";
import { copyOf } from "./copy-of.ts";
import {
  blockFile,
  CHUNKS_DIRECTORY,
  DELETION_MARK_FILE,
  downsampledFolder,
  META_FILE,
} from "./layout.ts";
import { withLineage } from "./lineage.ts";
import { OUT_OF_ORDER_LABEL, SHARD_LABEL, withoutOwnLabels } from "./own-labels.ts";

/** Requests at the same time. */
const REQUESTS_MAX = 32;
/** A block of a year names some thousand sources. */
const META_MAX_BYTES = 16 * 1024 * 1024;
const MARK_MAX_BYTES = 64 * 1024;
const OUT_OF_ORDER_HINT = "from-out-of-order";

export interface BuiltBucketIndex {
  readonly index: BucketIndex;
  /** By ULID. */
  readonly listed: ReadonlyMap<string, ListedBlock>;
  /** ULIDs of directories without meta.json: uploads under way or given up, deletions under way. */
  readonly partial: readonly string[];
  /** Blocks whose meta.json cannot be read: the index names them apart from the others. */
  readonly damaged: readonly DamagedBlock[];
}

export interface BuildOptions {
  readonly nowMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * `previous` saves reading what is known: a block's description never changes under one ULID. Blocks that are marked for deletion stay in the index,
 * with their marks, until they are gone. Rejects with what the bucket threw: an index never lacks a block because of a fault in between.
 */
export async function buildBucketIndex(
  bucket: Bucket,
  tenant: string,
  previous: BucketIndex | undefined,
  { nowMs, signal }: BuildOptions,
): Promise<BuiltBucketIndex> {
  const listed = await listBlocks(bucket, tenant, signal);
  const all = [...listed.values()];
  const marks = await deletionMarks(bucket, all, previous, signal);
  const known = new Map<string, IndexedBlock | DamagedBlock | undefined>(
    previous === undefined || previous.lacksResolutions === true
      ? []
      : previous.blocks.map((block) => [block.ulid, block]),
  );
  const unknown = all.filter(({ ulid }) => !known.has(ulid));
  await mapConcurrently(unknown, REQUESTS_MAX, async (block) => {
    known.set(block.ulid, await readBlock(bucket, tenant, block, signal));
  });
  const found = all.map((block) => {
    const read = block.files.has(META_FILE) ? known.get(block.ulid) : undefined;
    return read === undefined || "message" in read ? read : withTombstones(read, block);
  });
  const damaged = found.filter((one): one is DamagedBlock => one !== undefined && "message" in one);
  const blocks = await withLineage(
    found.filter((one): one is IndexedBlock => one !== undefined && !("message" in one)),
    new Set(unknown.map(({ ulid }) => ulid)),
    (ulid) => readSources(bucket, tenant, listed.get(ulid) as ListedBlock, signal),
  );
  const hasDownsampledInRoot = blocks.some(({ ulid, resolutionMs }) => {
    const block = listed.get(ulid);
    return resolutionMs > 0 && (block?.folder === tenant || block?.oldCopy !== undefined);
  });
  return {
    index: {
      blocks,
      deletionMarks: marks,
      ...(damaged.length === 0 ? {} : { damagedBlocks: damaged }),
      ...(hasDownsampledInRoot && { hasDownsampledInRoot }),
      updatedAtMs: nowMs,
    },
    listed,
    partial: [...listed.keys()].filter((_, i) => found[i] === undefined),
    damaged,
  };
}

/** None if the block is gone or its meta.json is corrupt. */
async function readSources(
  bucket: Bucket,
  tenant: string,
  block: ListedBlock,
  signal: AbortSignal | undefined,
): Promise<readonly string[]> {
  try {
    return (await readListedMeta(bucket, tenant, block, signal))?.compaction.sources ?? [];
  } catch (error) {
    if (error instanceof CorruptionError) return [];
    throw error;
  }
}

function withTombstones(known: IndexedBlock, { files }: ListedBlock): IndexedBlock {
  if (known.tombstones === undefined && !files.has(TOMBSTONES_FILE)) return known;
  const { tombstones: _, ...block } = known;
  const tombstones = tombstonesVersion(files.get(TOMBSTONES_FILE));
  return tombstones === undefined ? block : { ...block, tombstones };
}

async function deletionMarks(
  bucket: Bucket,
  blocks: readonly ListedBlock[],
  previous: BucketIndex | undefined,
  signal: AbortSignal | undefined,
): Promise<IndexedDeletionMark[]> {
  const known = new Map(previous?.deletionMarks.map((mark) => [mark.ulid, mark]));
  const found = blocks.flatMap(({ ulid, marks }) => {
    const file = marks.get(DELETION_MARK_FILE);
    return file === undefined ? [] : [{ ulid, ...file }];
  });
  return mapConcurrently(found, REQUESTS_MAX, async ({ key, ulid, modifiedMs }) => {
    const mark = known.get(ulid);
    if (mark !== undefined) return mark;
    const bytes = await bucket.get(key, MARK_MAX_BYTES, signal);
    // A mark that cannot be read is a mark all the same: the object says when it was made.
    return { ulid, deletionTimeMs: deletionTimeOf(bytes) ?? modifiedMs };
  });
}

function deletionTimeOf(bytes: Uint8Array | undefined): number | undefined {
  if (bytes === undefined) return undefined;
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(bytes));
    const seconds = markSchema.safeParse(value).data?.deletion_time;
    return seconds === undefined ? undefined : seconds * 1000;
  } catch {
    return undefined;
  }
}

const markSchema = z.object({ deletion_time: z.number().int() });

/** Undefined: the block is partial. */
async function readBlock(
  bucket: Bucket,
  tenant: string,
  block: ListedBlock,
  signal: AbortSignal | undefined,
): Promise<IndexedBlock | DamagedBlock | undefined> {
  const { ulid, files } = block;
  const file = files.get(META_FILE);
  if (file === undefined) return undefined;
  if (file.sizeBytes > META_MAX_BYTES) {
    return { ulid, message: `${file.key} has ${file.sizeBytes} bytes, too large for a meta.json` };
  }
  try {
    const meta = await readListedMeta(bucket, tenant, block, signal);
    // A migrated block keeps the time of its first upload: queries use it to tell which block replaces which.
    const firstUploadMs = block.folder === tenant ? undefined : meta?.thanos?.uploadedAtMs;
    return meta && indexedBlock(meta, firstUploadMs ?? file.modifiedMs);
  } catch (error) {
    if (error instanceof CorruptionError) return { ulid, message: error.message };
    throw error;
  }
}

/** Undefined: the block was deleted since it was listed. Throws a CorruptionError, and what the bucket throws. */
export async function readListedMeta(
  bucket: Bucket,
  tenant: string,
  { ulid, folder }: Pick<ListedBlock, "ulid" | "folder">,
  signal?: AbortSignal,
): Promise<BlockMeta | undefined> {
  // It may have been migrated since.
  for (const candidate of new Set([folder, downsampledFolder(tenant)])) {
    const key = blockFile(candidate, ulid, META_FILE);
    const bytes = await bucket.get(key, META_MAX_BYTES, signal);
    if (bytes !== undefined) return readMeta(bytes, key, ulid);
  }
  return undefined;
}

function readMeta(bytes: Uint8Array, key: string, ulid: string): BlockMeta {
  const meta = parseBlockMeta(bytes, key);
  if (meta.ulid === ulid && meta.minTimeMs <= meta.maxTimeMs) return meta;
  const fault =
    meta.ulid === ulid
      ? "the block ends before it begins"
      : `it describes block ${meta.ulid}, but is in the directory of block ${ulid}`;
  throw new CorruptionError(fault, { file: key, offsetBytes: 0 });
}

function indexedBlock(
  { ulid, minTimeMs, maxTimeMs, compaction, thanos }: BlockMeta,
  uploadedAtMs: number,
): IndexedBlock {
  const labels = thanos?.labels ?? {};
  const raw = copyOf({ compaction });
  const isHinted = compaction.hints?.includes(OUT_OF_ORDER_HINT) ?? false;
  const segments = thanos?.files.filter(({ path }) => path.startsWith(`${CHUNKS_DIRECTORY}/`));
  return {
    ulid,
    minTimeMs,
    maxTimeMs,
    segmentCount: segments?.length ?? 0,
    uploadedAtMs,
    compactionLevel: compaction.level,
    compactorShardId: labels[SHARD_LABEL] ?? "",
    source: thanos?.source ?? "",
    isOutOfOrder: isHinted || labels[OUT_OF_ORDER_LABEL] === "true",
    resolutionMs: thanos?.resolutionMs ?? 0,
    labels: withoutOwnLabels(labels),
    ...(raw && { copyOf: raw }),
  };
}
