/** How far an upload is, kept in the block's folder in Mimir's files so that any compactor can go on with it. */

import * as z from "zod";
import { CorruptionError, OpError } from "../../base/errors.ts";
import { tryParseJson } from "../../base/parse-json.ts";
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
  const metaJson = await readFile(bucket, metaKey);
  const progressKey = blockFile(tenant, ulid, VALIDATION_FILE);
  const progress = await readFile(bucket, progressKey);
  // Last, because the two files are deleted after meta.json is written.
  if ((await foldersWithBlock(bucket, tenant, ulid)).length > 0) return { kind: "complete" };
  if (metaJson === undefined) return { kind: "absent" };
  const meta = decodeMeta(metaJson, metaKey);
  if (meta?.ulid !== ulid) return corrupt(metaKey);
  if (progress === undefined) return { kind: "uploading", meta };
  const decoded = decodeValidation(progress);
  if (decoded === undefined) return corrupt(progressKey);
  const { LastUpdate, Error: error } = decoded;
  if (error !== "") return { kind: "failed", error };
  // A heartbeat from a clock that was far ahead must not block the upload until that time.
  const isAlive = Math.abs(nowMs - LastUpdate) < HEARTBEAT_TIMEOUT_MS;
  return { kind: isAlive ? "validating" : "interrupted", meta };
}

/** A file over the limit reads as empty, and so as corrupt. */
async function readFile(bucket: Bucket, key: string): Promise<Uint8Array | undefined> {
  try {
    return await bucket.get(key, FILE_BYTES_MAX);
  } catch (error) {
    if (error instanceof OpError && error.code === "object-too-large") return new Uint8Array(0);
    throw error;
  }
}

/** Not thrown: `start` reads the state too, and must be able to replace it. */
function corrupt(key: string): UploadState {
  return { kind: "failed", error: `${key} is corrupt; start the upload again` };
}

function decodeMeta(bytes: Uint8Array, key: string): BlockMeta | undefined {
  try {
    return parseBlockMeta(bytes, key);
  } catch (error) {
    if (error instanceof CorruptionError) return undefined;
    throw error;
  }
}

function decodeValidation(bytes: Uint8Array): z.infer<typeof validation> | undefined {
  return validation.safeParse(tryParseJson(Buffer.from(bytes).toString())).data;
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
