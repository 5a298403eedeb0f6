/** How far an upload is, kept in the block's folder in Mimir's files so that any compactor can go on with it. */
import { z } from "zod";
import { foldersWithBlock } from "../../blocks/block-listing.ts";
import { blockFile, UPLOADING_META_FILE, VALIDATION_FILE } from "../../blocks/layout.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { parseBlockMeta } from "../../tsdb/block/block-meta-json.ts";

export const HEARTBEAT_PERIOD_MS = 60_000;
const HEARTBEAT_TIMEOUT_MS = 5 * HEARTBEAT_PERIOD_MS;
const FILE_BYTES_MAX = 8 << 20;

export interface UploadId {
  readonly tenant: string;
  readonly ulid: string;
}

/** "interrupted": the compactor that was validating it has stopped. */
export type UploadState =
  | { readonly kind: "complete" | "absent" }
  | { readonly kind: "uploading" | "validating" | "interrupted"; readonly meta: BlockMeta }
  | { readonly kind: "failed"; readonly error: string };

const validation = z.object({ LastUpdate: z.number(), Error: z.string().default("") });

export async function readState(
  bucket: Bucket,
  { tenant, ulid }: UploadId,
  nowMs: number,
): Promise<UploadState> {
  const metaKey = blockFile(tenant, ulid, UPLOADING_META_FILE);
  const metaJson = await bucket.get(metaKey, FILE_BYTES_MAX);
  const progress = await bucket.get(blockFile(tenant, ulid, VALIDATION_FILE), FILE_BYTES_MAX);
  // Last, because the two files are deleted after meta.json is written.
  if ((await foldersWithBlock(bucket, tenant, ulid)).length > 0) return { kind: "complete" };
  if (metaJson === undefined) return { kind: "absent" };
  const meta = parseBlockMeta(metaJson, metaKey);
  if (progress === undefined) return { kind: "uploading", meta };
  const { LastUpdate, Error: error } = validation.parse(
    JSON.parse(Buffer.from(progress).toString()),
  );
  if (error !== "") return { kind: "failed", error };
  return { kind: nowMs - LastUpdate < HEARTBEAT_TIMEOUT_MS ? "validating" : "interrupted", meta };
}

export async function writeValidation(
  bucket: Bucket,
  { tenant, ulid }: UploadId,
  atMs: number,
  error = "",
): Promise<void> {
  const json = JSON.stringify({ LastUpdate: atMs, Error: error });
  await bucket.put(blockFile(tenant, ulid, VALIDATION_FILE), Buffer.from(json));
}
