/**
 * Marks on blocks, as Mimir writes them: JSON beside the block's meta.json, and a copy in `markers/`. Thanos writes only the first;
 * either one counts.
 */

import { z } from "zod";
import type { Bucket } from "../objstore/bucket.ts";
import { foldersWithBlock } from "./block-listing.ts";
import {
  blockFile,
  blockFolders,
  DELETION_MARK_FILE,
  markerCopy,
  NO_COMPACT_MARK_FILE,
  NO_DOWNSAMPLE_MARK_FILE,
} from "./layout.ts";

const MARK_VERSION = 1;
const MARK_MAX_BYTES = 64 * 1024;

export interface MarkedBlock {
  readonly tenant: string;
  readonly ulid: string;
}

/** Thanos' reasons, one of Mimir's for everything that cannot be read, and one of ours. */
export type NoCompactReason =
  | "manual"
  | "index-size-exceeding"
  | "block-index-out-of-order-chunk"
  | "critical"
  | "unsupported-chunk-encoding";

/** The block is deleted when the delay has passed. `details` is for people. */
export async function markForDeletion(
  bucket: Bucket,
  block: MarkedBlock,
  { nowMs, details }: { readonly nowMs: number; readonly details: string },
): Promise<void> {
  const mark = { id: block.ulid, version: MARK_VERSION, details, deletion_time: seconds(nowMs) };
  await writeMark(bucket, block, DELETION_MARK_FILE, mark);
}

/** Compactors leave the block as it is; queries read it. */
export async function markNotToCompact(
  bucket: Bucket,
  block: MarkedBlock,
  mark: { readonly nowMs: number; readonly reason: NoCompactReason; readonly details: string },
): Promise<void> {
  const { nowMs, reason, details } = mark;
  const json = {
    id: block.ulid,
    version: MARK_VERSION,
    details,
    no_compact_time: seconds(nowMs),
    reason,
  };
  await writeMark(bucket, block, NO_COMPACT_MARK_FILE, json);
}

/** Compactors make no coarser copy of the block. */
export async function markNotToDownsample(
  bucket: Bucket,
  block: MarkedBlock,
  { nowMs, details }: { readonly nowMs: number; readonly details: string },
): Promise<void> {
  const mark = {
    id: block.ulid,
    version: MARK_VERSION,
    details,
    no_downsample_time: seconds(nowMs),
    reason: "manual",
  };
  await writeMark(bucket, block, NO_DOWNSAMPLE_MARK_FILE, mark);
}

/** `markFile` is that of the layout. A missing mark is fine. */
export async function removeMark(
  bucket: Bucket,
  { tenant, ulid }: MarkedBlock,
  markFile: string,
): Promise<void> {
  for (const folder of blockFolders(tenant)) {
    await bucket.delete(blockFile(folder, ulid, markFile));
    await bucket.delete(markerCopy(folder, ulid, markFile));
  }
}

/** "REASON: details" of the no-compact mark at `key`. Undefined: the mark is gone. */
export async function whyNotToCompact(bucket: Bucket, key: string): Promise<string | undefined> {
  const bytes = await bucket.get(key, MARK_MAX_BYTES);
  if (bytes === undefined) return undefined;
  try {
    const { reason, details } = noCompactSchema.parse(JSON.parse(new TextDecoder().decode(bytes)));
    return [reason, details].filter((text) => text !== "").join(": ");
  } catch {
    // It is a mark all the same.
    return `${key} is not a valid JSON marker`;
  }
}

const noCompactSchema = z.object({
  reason: z.string().default(""),
  details: z.string().default(""),
});

/** The copy first: whoever lists marks must not miss one that the block has. */
async function writeMark(
  bucket: Bucket,
  { tenant, ulid }: MarkedBlock,
  file: string,
  mark: object,
): Promise<void> {
  const bytes = new TextEncoder().encode(JSON.stringify(mark));
  for (const folder of await foldersWithBlock(bucket, tenant, ulid)) {
    await bucket.put(markerCopy(folder, ulid, file), bytes);
    await bucket.put(blockFile(folder, ulid, file), bytes);
  }
}

function seconds(timeMs: number): number {
  return Math.floor(timeMs / 1000);
}
