/**
 * bucket-index.json.gz as Mimir's compactor writes it (version 2; version 1 lacks shards), and with keys that Mimir does not know and
 * ignores. Downsampled blocks are under such keys, because Mimir cannot read them (docs/internals/formats/bucket-layout.md).
 * https://grafana.com/docs/mimir/latest/references/architecture/bucket-index/
 */
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import * as z from "zod";
import { CorruptionError, errorMessage } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type {
  BucketIndex,
  IndexedBlock,
  IndexedDeletionMark,
  IndexedMember,
} from "./bucket-index.ts";
import { bucketIndexFile, isUlid } from "./layout.ts";
import { SHARD_LABEL, withoutOwnLabels } from "./own-labels.ts";

const VERSION = 2;
const WRITER = "muninn";
const SEGMENTS_FORMAT = "1b6d";

/** Some 200,000 blocks of one tenant; a string of Node holds half a gigabyte. */
const COMPRESSED_MAX_BYTES = 32 * 1024 * 1024;
const JSON_MAX_BYTES = 256 * 1024 * 1024;

const time = z.number().int();
const count = z.number().int().min(0);
const ulid = z.string().refine(isUlid, "is not a ULID");

/** A block has these keys too. */
const memberSchema = z.object({
  min_time: time,
  max_time: time,
  compaction_level: count.optional(),
  copy_of: z.string().optional(),
  unrelated: z.array(z.string()).optional(),
  lacks: z.array(z.string()).optional(),
  keeps_deleted: z.array(z.string()).optional(),
});

const blockSchema = memberSchema.extend({
  block_id: ulid,
  segments_format: z.string().optional(),
  segments_num: count.optional(),
  uploaded_at: time,
  compactor_shard_id: z.string().optional(),
  source: z.string().optional(),
  out_of_order: z.boolean().optional(),
  labels: z.record(z.string(), z.string()).nullish(),
  resolution_ms: count.optional(),
  lossless: z.boolean().optional(),
  members: z.array(memberSchema).min(1).optional(),
  no_compact: z.boolean().optional(),
  other_labels: z.array(z.string()).optional(),
  ingested: z.boolean().optional(),
  shipped_until: time.optional(),
  tombstones: z.object({ size_bytes: count, modified_ms: time }).optional(),
  empty_tombstones_ms: time.optional(),
  files_version: z.string().optional(),
  measured_index: z.string().optional(),
  chunk_times: z.tuple([time, time]).optional(),
});

const markSchema = z.object({
  block_id: ulid,
  deletion_time: time,
  successors: z.array(z.string()).optional(),
});

// Go writes an empty list as null.
const indexSchema = z.object({
  version: z.number().int(),
  blocks: z.array(blockSchema).nullish(),
  block_deletion_marks: z.array(markSchema).nullish(),
  downsampled_blocks: z.array(blockSchema).optional(),
  downsampled_deletion_marks: z.array(markSchema).optional(),
  damaged_blocks: z
    .array(
      z.object({ ulid, message: z.string(), min_time: time.optional(), max_time: time.optional() }),
    )
    .optional(),
  partial_blocks: z.array(z.object({ ulid, files: z.string(), since_ms: z.number() })).optional(),
  emptied_blocks: z
    .array(z.object({ ulid, min_time: time, max_time: time, deletions: z.array(z.string()) }))
    .optional(),
  marked_uploads: z
    .array(
      z.object({
        labels: z.record(z.string(), z.string()),
        until: time,
        early_since: time.optional(),
      }),
    )
    .optional(),
  marked_uploads_fault: z.string().optional(),
  updated_at: time,
  written_by: z.string().nullish(),
});

type IndexJson = z.infer<typeof indexSchema>;
type BlockJson = z.infer<typeof blockSchema>;
type MemberJson = z.infer<typeof memberSchema>;

/**
 * Undefined: the tenant has none. Throws a CorruptionError if it is damaged or of a later version, and what the bucket throws.
 */
export async function readBucketIndex(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<BucketIndex | undefined> {
  const key = bucketIndexFile(tenant);
  const bytes = await bucket.get(key, COMPRESSED_MAX_BYTES, signal);
  return bytes === undefined ? undefined : decodeBucketIndex(bytes, key);
}

/** Replaces the tenant's. */
export async function writeBucketIndex(
  bucket: Bucket,
  tenant: string,
  index: BucketIndex,
): Promise<void> {
  await bucket.put(bucketIndexFile(tenant), await encodeBucketIndex(index));
}

export async function encodeBucketIndex(index: BucketIndex): Promise<Uint8Array> {
  const downsampled = index.blocks.filter(({ resolutionMs }) => resolutionMs > 0);
  const ulids = new Set(downsampled.map((block) => block.ulid));
  const marks = index.deletionMarks.map(({ ulid: block, deletionTimeMs, successors }) => ({
    block_id: block,
    deletion_time: toSeconds(deletionTimeMs),
    ...(successors && { successors: [...successors] }),
  }));
  const json: IndexJson = {
    version: VERSION,
    blocks: index.blocks.filter(({ resolutionMs }) => resolutionMs === 0).map(blockToJson),
    block_deletion_marks: marks.filter((mark) => !ulids.has(mark.block_id)),
    downsampled_blocks: downsampled.map(blockToJson),
    downsampled_deletion_marks: marks.filter((mark) => ulids.has(mark.block_id)),
    ...(index.damagedBlocks && {
      damaged_blocks: index.damagedBlocks.map(({ range, ...block }) => ({
        ...block,
        ...(range && { min_time: range.minTimeMs, max_time: range.maxTimeMs }),
      })),
    }),
    ...(index.partialBlocks && {
      partial_blocks: index.partialBlocks.map(({ sinceMs, ...block }) => ({
        ...block,
        since_ms: sinceMs,
      })),
    }),
    ...(index.emptiedBlocks && {
      emptied_blocks: index.emptiedBlocks.map((block) => ({
        ulid: block.ulid,
        min_time: block.minTimeMs,
        max_time: block.maxTimeMs,
        deletions: [...block.deletions],
      })),
    }),
    ...(index.markedUploads && {
      marked_uploads: index.markedUploads.map(({ labels, untilMs, earlySinceMs }) => ({
        labels,
        until: untilMs,
        early_since: earlySinceMs,
      })),
    }),
    ...(index.uploadEndsFault && { marked_uploads_fault: index.uploadEndsFault }),
    updated_at: toSeconds(index.updatedAtMs),
    written_by: WRITER,
  };
  return promisify(gzip)(JSON.stringify(json));
}

/** `name` is for messages. */
export async function decodeBucketIndex(
  bytes: Uint8Array,
  name: string,
  jsonMaxBytes = JSON_MAX_BYTES,
): Promise<BucketIndex> {
  const json = parse(await unpacked(bytes, name, jsonMaxBytes), name);
  const marks = [...(json.block_deletion_marks ?? []), ...(json.downsampled_deletion_marks ?? [])];
  return {
    blocks: [...(json.blocks ?? []), ...(json.downsampled_blocks ?? [])].map(blockFromJson),
    deletionMarks: marks.map(markFromJson),
    ...(json.damaged_blocks && {
      damagedBlocks: json.damaged_blocks.map(
        ({ min_time: minTimeMs, max_time: maxTimeMs, ...block }) => ({
          ...block,
          ...(minTimeMs !== undefined &&
            maxTimeMs !== undefined && { range: { minTimeMs, maxTimeMs } }),
        }),
      ),
    }),
    ...(json.partial_blocks && {
      partialBlocks: json.partial_blocks.map(({ since_ms: sinceMs, ...block }) => ({
        ...block,
        sinceMs,
      })),
    }),
    ...(json.emptied_blocks && {
      emptiedBlocks: json.emptied_blocks.map(
        ({ min_time: minTimeMs, max_time: maxTimeMs, ...block }) => ({
          ...block,
          minTimeMs,
          maxTimeMs,
        }),
      ),
    }),
    ...(json.marked_uploads && {
      markedUploads: json.marked_uploads.map(({ labels, until, early_since }) => ({
        labels,
        untilMs: until,
        ...(early_since !== undefined && { earlySinceMs: early_since }),
      })),
    }),
    ...(json.marked_uploads_fault && { uploadEndsFault: json.marked_uploads_fault }),
    updatedAtMs: json.updated_at * 1000,
    ...writerFlags(json),
  };
}

function writerFlags(json: IndexJson): Partial<BucketIndex> {
  if (json.downsampled_blocks === undefined) {
    return json.written_by === WRITER ? { isOldFormat: true } : { lacksResolutions: true };
  }
  return {};
}

async function unpacked(bytes: Uint8Array, name: string, maxOutputLength: number): Promise<string> {
  try {
    // A small file can unpack to any size.
    const json = await promisify(gunzip)(bytes, { maxOutputLength });
    return json.toString("utf8");
  } catch (error) {
    throw damaged(name, errorMessage(error));
  }
}

function parse(text: string, name: string): IndexJson {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw damaged(name, errorMessage(error));
  }
  const version = z.object({ version: z.number() }).safeParse(value).data?.version;
  if (version !== undefined && version > VERSION) {
    const message = `unsupported format version ${version}, this release reads up to ${VERSION}`;
    throw new CorruptionError(message, { file: name, offsetBytes: 0 });
  }
  const parsed = indexSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw damaged(name, `${issue?.path.join(".")}: ${issue?.message}`);
}

function damaged(name: string, why: string): CorruptionError {
  return new CorruptionError(`not a valid bucket index (${why})`, { file: name, offsetBytes: 0 });
}

function blockToJson(block: IndexedBlock): BlockJson {
  const { compactorShardId, labels, tombstones, emptyTombstonesMs, chunkTimes } = block;
  return {
    block_id: block.ulid,
    ...memberToJson(block),
    ...(block.segmentCount === 0
      ? {}
      : { segments_format: SEGMENTS_FORMAT, segments_num: block.segmentCount }),
    uploaded_at: toSeconds(block.uploadedAtMs),
    ...(compactorShardId === "" ? {} : { compactor_shard_id: compactorShardId }),
    source: block.source,
    ...(block.isOutOfOrder ? { out_of_order: true } : {}),
    // Mimir groups jobs by these labels and wants the shard among them.
    labels: compactorShardId === "" ? labels : { ...labels, [SHARD_LABEL]: compactorShardId },
    resolution_ms: block.resolutionMs,
    ...(block.isLossless && { lossless: true }),
    ...(block.members && { members: block.members.map(memberToJson) }),
    ...(block.isSuspect && { no_compact: true }),
    ...(block.otherLabels && { other_labels: [...block.otherLabels] }),
    ...(block.version && { files_version: block.version }),
    ...(chunkTimes && { measured_index: chunkTimes.indexId }),
    ...(chunkTimes?.range && {
      chunk_times: [chunkTimes.range.minTimeMs, chunkTimes.range.maxTimeMs],
    }),
    ...(block.shippedUntilMs !== undefined && { shipped_until: block.shippedUntilMs }),
    ...(block.isIngested && { ingested: true }),
    ...(emptyTombstonesMs !== undefined && { empty_tombstones_ms: emptyTombstonesMs }),
    ...(tombstones && {
      tombstones: { size_bytes: tombstones.sizeBytes, modified_ms: tombstones.modifiedMs },
    }),
  };
}

function blockFromJson(json: BlockJson): IndexedBlock {
  const { measured_index: indexId, chunk_times: times } = json;
  const range = times && { minTimeMs: times[0], maxTimeMs: times[1] };
  return {
    ulid: json.block_id,
    ...memberFromJson(json),
    segmentCount: json.segments_num ?? 0,
    uploadedAtMs: json.uploaded_at * 1000,
    compactorShardId: json.compactor_shard_id ?? "",
    source: json.source ?? "",
    isOutOfOrder: json.out_of_order ?? false,
    resolutionMs: json.resolution_ms ?? 0,
    labels: withoutOwnLabels(json.labels ?? {}),
    ...(json.lossless && { isLossless: true }),
    ...(json.members && { members: json.members.map(memberFromJson) }),
    ...(json.no_compact && { isSuspect: true }),
    ...(json.other_labels && { otherLabels: json.other_labels }),
    ...(json.files_version && { version: json.files_version }),
    ...(indexId && { chunkTimes: { indexId, ...(range && { range }) } }),
    ...(json.shipped_until !== undefined && { shippedUntilMs: json.shipped_until }),
    ...(json.ingested && { isIngested: true }),
    ...(json.empty_tombstones_ms !== undefined && { emptyTombstonesMs: json.empty_tombstones_ms }),
    ...(json.tombstones && {
      tombstones: {
        sizeBytes: json.tombstones.size_bytes,
        modifiedMs: json.tombstones.modified_ms,
      },
    }),
  };
}

function memberToJson(member: IndexedMember): MemberJson {
  return {
    min_time: member.minTimeMs,
    max_time: member.maxTimeMs,
    compaction_level: member.compactionLevel,
    ...(member.copyOf && { copy_of: member.copyOf }),
    ...(member.unrelated && { unrelated: [...member.unrelated] }),
    ...(member.lacks && { lacks: [...member.lacks] }),
    ...(member.keepsDeleted && { keeps_deleted: [...member.keepsDeleted] }),
  };
}

function memberFromJson(json: MemberJson): IndexedMember {
  return {
    minTimeMs: json.min_time,
    maxTimeMs: json.max_time,
    compactionLevel: json.compaction_level ?? 0,
    ...(json.copy_of && { copyOf: json.copy_of }),
    ...(json.unrelated && { unrelated: json.unrelated }),
    ...(json.lacks && { lacks: json.lacks }),
    ...(json.keeps_deleted && { keepsDeleted: json.keeps_deleted }),
  };
}

function markFromJson(json: z.infer<typeof markSchema>): IndexedDeletionMark {
  const { block_id: block, deletion_time: seconds, successors } = json;
  return { ulid: block, deletionTimeMs: seconds * 1000, ...(successors && { successors }) };
}

function toSeconds(timeMs: number): number {
  return Math.floor(timeMs / 1000);
}
