/** Clients take "already exists" for success and may remove their copy, so it is said only of samples that stay and can be read. */
import { CorruptionError, type OpError } from "../../base/errors.ts";
import { type ListedBlock, listBlock } from "../../blocks/block-listing.ts";
import { declaredSizes, listedSizes } from "../../blocks/block-version.ts";
import { readListedMeta } from "../../blocks/bucket-index-builder.ts";
import { readDeletionMark } from "../../blocks/deletion-mark.ts";
import { isDataFile, NO_COMPACT_MARK_FILE } from "../../blocks/layout.ts";
import { type NoCompactReason, whyNotToCompact } from "../../blocks/marks.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { BlockMeta, BlockStats } from "../../tsdb/block/block-meta.ts";
import { missingFile } from "../inventory.ts";
import { invalidUpload, quoted } from "./upload-meta.ts";
import type { UploadId } from "./upload-state.ts";

const CORRUPT: NoCompactReason = "critical";

/** Reads all of a stored block, and says how it is corrupt. */
type FindCorruption = (block: ListedBlock, meta: BlockMeta) => Promise<string | undefined>;

/** Throws an OpError if the stored block is not the one that was sent, or if it or its replacement is damaged or marked by hand. */
export async function checkExistingBlock(
  bucket: Bucket,
  { tenant, ulid }: UploadId,
  sent: BlockMeta,
  findCorruption: FindCorruption,
): Promise<void> {
  const holders = new Map([[ulid, await listBlock(bucket, tenant, ulid)]]);
  for (const [holder, block] of holders) {
    if (block === undefined) throw justDeleted();
    const successor = holder === ulid ? undefined : `block ${holder}, which has replaced it,`;
    const mark = await readDeletionMark(bucket, block);
    const cause = typeof mark === "object" ? mark.cause : undefined;
    if (cause?.reason === "request") {
      throw invalidUpload(
        `${successor ?? "the block"} is marked for deletion; run muninn tool bucket restore ${tenant} ${ulid}, or upload it again once it is deleted`,
      );
    }
    if (cause?.reason === "replaced") {
      for (const next of cause.successors) {
        const found = await listBlock(bucket, tenant, next);
        if (found !== undefined) holders.set(next, found);
      }
      // Otherwise the next cleanup restores this block.
      if (cause.successors.every((next) => holders.has(next))) continue;
    }
    const fault = await faultOf(bucket, tenant, block, findCorruption);
    if (fault === undefined) continue;
    throw invalidUpload(
      successor === undefined
        ? `the stored block ${fault}; mark it for deletion, and upload it again once it is deleted`
        : `${successor} ${fault}; keep your copy, and mark that block no-compact to restore its sources`,
    );
  }
  const stored = await storedSizes(bucket, tenant, holders.get(ulid) as ListedBlock);
  for (const { path, sizeBytes } of sent.thanos?.files ?? []) {
    if (isDataFile(path) && sizeBytes !== undefined) checkSize(stored, path, sizeBytes);
  }
}

/** For a file that arrives after another client has completed the block. Resolves with the stored size. */
export async function checkExistingFile(
  bucket: Bucket,
  { tenant, ulid }: UploadId,
  path: string,
  sizeBytes: number | undefined,
): Promise<number> {
  const block = await listBlock(bucket, tenant, ulid);
  if (block === undefined) throw justDeleted();
  return checkSize(await storedSizes(bucket, tenant, block), path, sizeBytes);
}

export async function storedStats(bucket: Bucket, { tenant, ulid }: UploadId): Promise<BlockStats> {
  const block = await listBlock(bucket, tenant, ulid);
  const meta = block && (await readListedMeta(bucket, tenant, block));
  if (!meta) throw justDeleted();
  return meta.stats;
}

type Sizes = ReadonlyMap<string, number | undefined>;

async function storedSizes(bucket: Bucket, tenant: string, block: ListedBlock): Promise<Sizes> {
  const meta = await intactMeta(bucket, tenant, block);
  return (meta && declaredSizes(meta)) ?? listedSizes(block.files);
}

function checkSize(stored: Sizes, path: string, sizeBytes: number | undefined): number {
  const storedBytes = stored.get(path);
  if (storedBytes !== undefined && storedBytes === (sizeBytes ?? storedBytes)) return storedBytes;
  const difference =
    storedBytes === undefined
      ? `it has no file ${quoted(path)}`
      : `its ${path} has ${storedBytes} bytes, not ${sizeBytes}`;
  throw invalidUpload(
    `another block is stored under this ID: ${difference}; keep your copy, and upload it under a new ID`,
  );
}

function justDeleted(): OpError {
  return invalidUpload("the block has just been deleted; upload it again");
}

async function intactMeta(
  bucket: Bucket,
  tenant: string,
  block: ListedBlock,
): Promise<BlockMeta | undefined> {
  try {
    return await readListedMeta(bucket, tenant, block);
  } catch (error) {
    if (error instanceof CorruptionError) return undefined;
    throw error;
  }
}

async function faultOf(
  bucket: Bucket,
  tenant: string,
  block: ListedBlock,
  findCorruption: FindCorruption,
): Promise<string | undefined> {
  const meta = await intactMeta(bucket, tenant, block);
  if (!meta) return "has a corrupt meta.json";
  return (
    missingFile(meta, new Map([[block.ulid, block]]))[0]?.[1] ??
    (await knownCorruption(bucket, block)) ??
    (await findCorruption(block, meta))
  );
}

async function knownCorruption(bucket: Bucket, block: ListedBlock): Promise<string | undefined> {
  const mark = block.marks.get(NO_COMPACT_MARK_FILE);
  const why = mark && (await whyNotToCompact(bucket, mark.key));
  return why?.startsWith(CORRUPT) ? "was found corrupt and marked no-compact" : undefined;
}

/** A mark that was set by hand on the unfinished folder would hide and then delete the block. */
export async function checkUnmarked(bucket: Bucket, { tenant, ulid }: UploadId): Promise<void> {
  const block = await listBlock(bucket, tenant, ulid);
  const mark = block && (await readDeletionMark(bucket, block));
  if (typeof mark !== "object" || mark.cause.reason !== "request") return;
  throw invalidUpload(
    `the block is marked for deletion; run muninn tool bucket restore ${tenant} ${ulid} and upload it again`,
  );
}
