/**
 * A bucket index made from what lies in the bucket: two listings, and the meta.json and chunk times of each block that is new or has changed.
 */

import { CorruptionError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { TOMBSTONES_FILE } from "../tsdb/block/block-files.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { META_MAX_BYTES, parseBlockMeta } from "../tsdb/block/block-meta-json.ts";
import { isLossless } from "../tsdb/block/lossless.ts";
import { type ListedBlock, listTenant, type TenantListing } from "./block-listing.ts";
import { hintedShippedUntilMs, OUT_OF_ORDER_HINT } from "./block-source.ts";
import { blockVersion, isVersionOf } from "./block-version.ts";
import type {
  BucketIndex,
  DamagedBlock,
  IndexedBlock,
  IndexedDeletionMark,
} from "./bucket-index.ts";
import { withTombstones } from "./bucket-tombstones.ts";
import { type Effort, type MeasuredBlocks, measureBlocks } from "./chunk-times.ts";
import { contentOf } from "./content.ts";
import { copyOf } from "./copy-of.ts";
import { type DeletionMark, readDeletionMark } from "./deletion-mark.ts";
import { readStamp, stampOf } from "./ingested.ts";
import { withLabelConflicts } from "./label-conflicts.ts";
import {
  blockFile,
  CHUNKS_DIRECTORY,
  DELETION_MARK_FILE,
  downsampledFolder,
  INDEX_FILE,
  isDataFile,
  META_FILE,
  NO_COMPACT_MARK_FILE,
} from "./layout.ts";
import { changedSince, withLineage } from "./lineage.ts";
import { indexedMembersOf, membersOf, placeOf, withMembers } from "./merged-copies.ts";
import { OUT_OF_ORDER_LABEL, SHARD_LABEL, withoutOwnLabels } from "./own-labels.ts";
import { withMarkedUploads, withMisdatedEnds } from "./upload-ends.ts";
import { readUploadEnds } from "./upload-ends-store.ts";

/** Requests at the same time. */
const REQUESTS_MAX = 32;
/** A block of a year names some thousand sources. */

export interface BuiltBucketIndex extends Omit<TenantListing, "blocks"> {
  readonly index: BucketIndex;
  readonly unmeasured: MeasuredBlocks["unmeasured"];
  /** By ULID. */
  readonly listed: ReadonlyMap<string, ListedBlock>;
  /** ULIDs of the other folders without meta.json: uploads in progress or abandoned, and deletions in progress. */
  readonly partial: readonly string[];
  /** Blocks whose meta.json is corrupt or lost, or that have a broken link: the index names them apart from the others. */
  readonly damaged: readonly DamagedBlock[];
}

export interface BuildOptions {
  readonly nowMs: number;
  readonly signal?: AbortSignal | undefined;
  /** An earlier index, in place of `previous`, which tells a block that lost its meta.json from an unfinished upload. */
  readonly indexed?: BucketIndex | "unreadable" | undefined;
  readonly effort?: Effort;
  /** Ignores the lineage in `previous`, except between a block and its own copies. */
  readonly comparesAll?: boolean;
  /** In place of the marks in `previous`, which may have been removed and written again since. */
  readonly markOf?: (block: ListedBlock) => Promise<DeletionMark | "unreadable" | undefined>;
}

/**
 * `previous` saves reading the blocks whose files are unchanged. Blocks that are marked for deletion stay in the index,
 * with their marks, until they are gone. Rejects with what the bucket threw: an index never lacks a block because of a fault in between.
 */
export async function buildBucketIndex(
  bucket: Bucket,
  tenant: string,
  previous: BucketIndex | undefined,
  { nowMs, signal, indexed = previous, markOf, comparesAll, effort = "interactive" }: BuildOptions,
): Promise<BuiltBucketIndex> {
  const { blocks: listed, ...listing } = await listTenant(bucket, tenant, signal);
  const all = [...listed.values()];
  const marks = await deletionMarks(
    all,
    markOf ? undefined : previous,
    markOf ?? ((block) => readDeletionMark(bucket, block, signal)),
  );
  const known = new Map<string, IndexedBlock | DamagedBlock | undefined>(
    previous === undefined || previous.lacksResolutions === true
      ? []
      : previous.blocks
          .filter(({ ulid, version }) => isVersionOf(version, listed.get(ulid)?.files ?? new Map()))
          .map((block) => [block.ulid, block]),
  );
  const unknown = all.filter(({ ulid, brokenLinks }) => !known.has(ulid) && !brokenLinks);
  let stamp: Promise<string | undefined> | undefined;
  const isIngested = async (meta: BlockMeta): Promise<boolean> => {
    const claimed = stampOf(meta);
    if (claimed === undefined) return false;
    stamp ??= readStamp(bucket, tenant, signal);
    return claimed === (await stamp);
  };
  await mapConcurrently(unknown, REQUESTS_MAX, async (block) => {
    known.set(block.ulid, await readBlock(bucket, tenant, block, { isIngested, signal }));
  });
  const marked = new Set(marks.map(({ ulid }) => ulid));
  const earlier = indexed === "unreadable" ? undefined : indexed;
  const ranges = indexedRanges(earlier);
  const found = await mapConcurrently(all, REQUESTS_MAX, async (block) => {
    const { ulid, files, brokenLinks } = block;
    const range = ranges.get(ulid);
    if (brokenLinks !== undefined) {
      const message = `the target of the symbolic link ${brokenLinks[0]} is missing; restore it or remove the link`;
      return { ulid, message, ...(range && { range }) };
    }
    const read = files.has(META_FILE) ? known.get(ulid) : undefined;
    if (read !== undefined) {
      if ("message" in read) return { ...read, ...(range && { range }) };
      return await withTombstones(
        bucket,
        withSuspicion(read, block),
        files.get(TOMBSTONES_FILE),
        signal,
      );
    }
    const wasComplete =
      indexed === "unreadable"
        ? files.has(INDEX_FILE)
        : ranges.has(ulid) && files.keys().some(isDataFile);
    if (!wasComplete || marked.has(ulid)) return undefined;
    const message = `${blockFile(block.folder, ulid, META_FILE)} is missing`;
    return { ulid, message, ...(range && { range }) };
  });
  const damaged = found.filter((one): one is DamagedBlock => one !== undefined && "message" in one);
  const reported = new Set(found.map((one) => one?.ulid));
  const { blocks: whole, unmeasured } = await measureBlocks(
    bucket,
    found.filter((one): one is IndexedBlock => one !== undefined && !("message" in one)),
    { listed, earlier: earlier?.blocks ?? [], effort, signal },
  );
  const before = previous?.lacksResolutions ? [] : (previous?.blocks ?? []);
  const descentOf = (ulid: string): Promise<BlockMeta | undefined> =>
    readDescent(bucket, tenant, listed.get(ulid) as ListedBlock, signal);
  const blocks = await withLabelConflicts(
    await withMembersCompared(before, whole, descentOf, comparesAll),
    comparesAll ? new Set(listed.keys()) : changedSince(before, whole),
    descentOf,
  );
  const hasDownsampledInRoot = blocks.some(({ ulid, resolutionMs }) => {
    const block = listed.get(ulid);
    return resolutionMs > 0 && (block?.folder === tenant || block?.oldCopy !== undefined);
  });
  const stored = listing.hasUploadEnds ? await readUploadEnds(bucket, tenant, signal) : [];
  const index = {
    blocks,
    deletionMarks: withLiveSuccessors(marks, blocks, earlier),
    ...(damaged.length === 0 ? {} : { damagedBlocks: damaged }),
    ...(hasDownsampledInRoot && { hasDownsampledInRoot }),
    ...(typeof stored === "string" && { uploadEndsFault: stored }),
    updatedAtMs: nowMs,
  };
  const uploads = [previous, earlier].flatMap((one) => one?.markedUploads ?? []);
  const ends = typeof stored === "string" ? uploads : stored.concat(uploads);
  return {
    index: withMarkedUploads(index, withMisdatedEnds(ends, index, earlier)),
    ...listing,
    listed,
    unmeasured,
    partial: [...listed.keys()].filter((ulid) => !reported.has(ulid)),
    damaged,
  };
}

/** Compares the members of merged copies in their place. */
async function withMembersCompared(
  before: readonly IndexedBlock[],
  blocks: readonly IndexedBlock[],
  descentOf: (ulid: string) => Promise<BlockMeta | undefined>,
  comparesAll: boolean | undefined,
): Promise<IndexedBlock[]> {
  const members = blocks.flatMap(indexedMembersOf);
  const changed = changedSince(before.flatMap(indexedMembersOf), members);
  const merged = new Map<string, Promise<BlockMeta[] | undefined>>();
  const memberOf = async (name: string): Promise<BlockMeta | undefined> => {
    const { ulid, position } = placeOf(name);
    if (ulid === name) return await descentOf(ulid);
    if (!merged.has(ulid))
      merged.set(
        ulid,
        descentOf(ulid).then((meta) => meta && membersOf(meta)),
      );
    return (await merged.get(ulid))?.[position];
  };
  return withMembers(blocks, await withLineage(members, changed, memberOf, comparesAll));
}

function withSuspicion(block: IndexedBlock, { marks }: ListedBlock): IndexedBlock {
  if (block.isLossless !== true) return block;
  const { isSuspect: _, ...rest } = block;
  return marks.has(NO_COMPACT_MARK_FILE) ? { ...rest, isSuspect: true } : rest;
}

/** Undefined if the block is gone or its meta.json is corrupt. */
async function readDescent(
  bucket: Bucket,
  tenant: string,
  block: ListedBlock,
  signal: AbortSignal | undefined,
): Promise<BlockMeta | undefined> {
  try {
    const meta = await readListedMeta(bucket, tenant, block, signal);
    return meta && { ...meta, content: contentOf(meta, block.files) };
  } catch (error) {
    if (error instanceof CorruptionError) return undefined;
    throw error;
  }
}

/** Of every block that an index names; undefined for a corrupt one that was never read. */
function indexedRanges(index: BucketIndex | undefined): Map<string, DamagedBlock["range"]> {
  const ranges = new Map(index?.damagedBlocks?.map(({ ulid, range }) => [ulid, range]));
  for (const { ulid, minTimeMs, maxTimeMs } of index?.blocks ?? []) {
    ranges.set(ulid, { minTimeMs, maxTimeMs });
  }
  return ranges;
}

async function deletionMarks(
  blocks: readonly ListedBlock[],
  previous: BucketIndex | undefined,
  markOf: NonNullable<BuildOptions["markOf"]>,
): Promise<IndexedDeletionMark[]> {
  const known = new Map(previous?.deletionMarks.map((mark) => [mark.ulid, mark]));
  const listed = blocks.filter(({ marks }) => marks.has(DELETION_MARK_FILE));
  const found = await mapConcurrently(
    listed,
    REQUESTS_MAX,
    async (block) => known.get(block.ulid) ?? indexedMark(block.ulid, await markOf(block)),
  );
  return found.filter((mark) => mark !== undefined);
}

/** A successor that was marked and deleted in its turn gives way to its own successors, or it would look lost. */
function withLiveSuccessors(
  marks: readonly IndexedDeletionMark[],
  blocks: readonly IndexedBlock[],
  earlier: BucketIndex | undefined,
): IndexedDeletionMark[] {
  const present = new Set(blocks.map(({ ulid }) => ulid));
  const before = new Map(earlier?.deletionMarks.map((mark) => [mark.ulid, mark]));
  const all = new Map([...before, ...marks.map((mark) => [mark.ulid, mark] as const)]);
  const isDeleted = (ulid: string): boolean => !present.has(ulid) && all.has(ulid);
  return marks.map((mark) => {
    if (mark.successors === undefined) return mark;
    const last = before.get(mark.ulid);
    const isSame = last?.deletionTimeMs === mark.deletionTimeMs;
    const isWhole = mark.successors.every((ulid) => present.has(ulid));
    const reached = new Set((isSame && !isWhole && last.successors) || mark.successors);
    for (const ulid of reached) {
      if (isDeleted(ulid)) for (const next of all.get(ulid)?.successors ?? []) reached.add(next);
    }
    return { ...mark, successors: [...reached].filter((ulid) => !isDeleted(ulid)) };
  });
}

/** Undefined if the mark must not hide the block: it cannot be read, or is for an upload that may have finished since. */
export function indexedMark(
  ulid: string,
  mark: DeletionMark | "unreadable" | undefined,
): IndexedDeletionMark | undefined {
  if (typeof mark !== "object" || mark.cause.reason === "abandoned-upload") return undefined;
  const { timeMs: deletionTimeMs, cause } = mark;
  return { ulid, deletionTimeMs, ...("successors" in cause && { successors: cause.successors }) };
}

/** Undefined: the block is partial. */
async function readBlock(
  bucket: Bucket,
  tenant: string,
  block: ListedBlock,
  {
    isIngested,
    signal,
  }: Pick<BuildOptions, "signal"> & { readonly isIngested: (meta: BlockMeta) => Promise<boolean> },
): Promise<IndexedBlock | DamagedBlock | undefined> {
  const { ulid, files } = block;
  const file = files.get(META_FILE);
  if (file === undefined) return undefined;
  if (file.sizeBytes > META_MAX_BYTES) {
    return { ulid, message: `${file.key} has ${file.sizeBytes} bytes, too large for a meta.json` };
  }
  try {
    const found = await readMetaFile(bucket, tenant, block, signal);
    if (found === undefined) return undefined;
    const { meta, bytes } = found;
    // A migrated block keeps the time of its first upload: earlier releases use it to tell which block replaces which.
    const firstUploadMs = block.folder === tenant ? undefined : meta.thanos?.uploadedAtMs;
    const version = blockVersion(bytes, meta, files);
    const read = { ...indexedBlock(meta, firstUploadMs ?? file.modifiedMs), version };
    return (await isIngested(meta)) ? { ...read, isIngested: true } : read;
  } catch (error) {
    if (error instanceof CorruptionError) return { ulid, message: error.message };
    throw error;
  }
}

/** Undefined: the block was deleted since it was listed. Throws a CorruptionError, and what the bucket throws. */
export async function readListedMeta(
  bucket: Bucket,
  tenant: string,
  block: Pick<ListedBlock, "ulid" | "folder">,
  signal?: AbortSignal,
): Promise<BlockMeta | undefined> {
  return (await readMetaFile(bucket, tenant, block, signal))?.meta;
}

async function readMetaFile(
  bucket: Bucket,
  tenant: string,
  { ulid, folder }: Pick<ListedBlock, "ulid" | "folder">,
  signal: AbortSignal | undefined,
): Promise<{ readonly meta: BlockMeta; readonly bytes: Uint8Array } | undefined> {
  // It may have been migrated since.
  for (const candidate of new Set([folder, downsampledFolder(tenant)])) {
    const key = blockFile(candidate, ulid, META_FILE);
    const bytes = await bucket.get(key, META_MAX_BYTES, signal);
    if (bytes !== undefined) return { meta: readMeta(bytes, key, ulid), bytes };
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

function indexedBlock(meta: BlockMeta, uploadedAtMs: number): IndexedBlock {
  const { ulid, minTimeMs, maxTimeMs, compaction, thanos, origin } = meta;
  const members = origin?.members?.map((member) => {
    const of = copyOf(member);
    const range = { minTimeMs: member.minTimeMs, maxTimeMs: member.maxTimeMs };
    return { ...range, compactionLevel: member.compaction.level, ...(of && { copyOf: of }) };
  });
  const labels = thanos?.labels ?? {};
  const raw = copyOf({ compaction });
  const isHinted = compaction.hints?.includes(OUT_OF_ORDER_HINT) ?? false;
  const shippedUntilMs = isHinted ? undefined : hintedShippedUntilMs({ compaction });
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
    ...(isLossless(meta) && { isLossless: true }),
    ...(members && { members }),
    ...(shippedUntilMs !== undefined && { shippedUntilMs }),
  };
}
