/** Clients take "already exists" for success and may remove their copy, so it is said only of samples that stay and can be read. */
import { CorruptionError } from "../../base/errors.ts";
import { type ListedBlock, listTenant } from "../../blocks/block-listing.ts";
import { readListedMeta } from "../../blocks/bucket-index-builder.ts";
import { readDeletionMark } from "../../blocks/deletion-mark.ts";
import { NO_COMPACT_MARK_FILE } from "../../blocks/layout.ts";
import { type NoCompactReason, whyNotToCompact } from "../../blocks/marks.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { missingFile } from "../inventory.ts";
import { invalidUpload } from "./upload-meta.ts";
import type { UploadId } from "./upload-state.ts";

const CORRUPT: NoCompactReason = "critical";

/** Throws an OpError if the block is damaged, or it or one that has replaced it is marked by hand. */
export async function checkExistingBlock(
  bucket: Bucket,
  { tenant, ulid }: UploadId,
): Promise<void> {
  const { blocks } = await listTenant(bucket, tenant);
  const holders = new Set([ulid]);
  for (const holder of holders) {
    const block = blocks.get(holder);
    // The next cleanup restores what a lost block had replaced.
    if (block === undefined) continue;
    const name = holder === ulid ? "the block" : `block ${holder}, which has replaced it,`;
    const mark = await readDeletionMark(bucket, block);
    const cause = typeof mark === "object" ? mark.cause : undefined;
    if (cause?.reason === "request") {
      throw invalidUpload(
        `${name} is marked for deletion; run muninn tool bucket restore ${tenant} ${ulid}, or upload it again once it is deleted`,
      );
    }
    if (cause?.reason === "replaced") for (const next of cause.successors) holders.add(next);
    else if (holder === ulid) {
      const meta = await readListedMeta(bucket, tenant, block).catch((error: unknown) => {
        if (!(error instanceof CorruptionError)) throw error;
      });
      const fault = meta
        ? (missingFile(meta, blocks)[0]?.[1] ?? (await knownCorruption(bucket, block)))
        : "has a corrupt meta.json";
      if (fault === undefined) continue;
      throw invalidUpload(
        `the stored block ${fault}; mark it for deletion, and upload it again once it is deleted`,
      );
    }
  }
}

async function knownCorruption(bucket: Bucket, block: ListedBlock): Promise<string | undefined> {
  const mark = block.marks.get(NO_COMPACT_MARK_FILE);
  const why = mark && (await whyNotToCompact(bucket, mark.key));
  return why?.startsWith(CORRUPT) ? "was found corrupt and marked no-compact" : undefined;
}

/** A mark that was set by hand on the unfinished folder would hide and then delete the block. */
export async function checkUnmarked(bucket: Bucket, { tenant, ulid }: UploadId): Promise<void> {
  const block = (await listTenant(bucket, tenant)).blocks.get(ulid);
  const mark = block && (await readDeletionMark(bucket, block));
  if (typeof mark !== "object" || mark.cause.reason !== "request") return;
  throw invalidUpload(
    `the block is marked for deletion; run muninn tool bucket restore ${tenant} ${ulid} and upload it again`,
  );
}
