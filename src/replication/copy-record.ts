/** What `muninn tool bucket copy` leaves in its destination (docs/internals/formats/bucket-layout.md#copies). */
import * as z from "zod";
import { OpError } from "../base/errors.ts";
import { ID_KEY } from "../blocks/ingested.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { readAdoption } from "./adoption.ts";
import { readJson } from "./disk-record.ts";

export const COPY_RECORD = "__mimir_cluster/muninn-copy.json";

const schema = z.object({
  version: z.literal(1),
  kind: z.enum(["backup", "copy"]),
  /** The ID of the bucket that was copied. */
  source: z.string(),
  /** In a backup, and in what is restored from one: the ID of the original, and the time from which samples may be missing. */
  backup: z.object({ of: z.string(), complete_until_ms: z.int().nonnegative() }).optional(),
  /** `--add-blocks` has written to it, so it may have blocks that its source never had. */
  has_added_blocks: z.literal(true).optional(),
});

export type CopyRecord = z.infer<typeof schema>;

export interface RestoreGap {
  readonly fromMs: number;
  readonly untilMs: number;
}

export function readCopyRecord(
  bucket: Bucket,
  signal?: AbortSignal,
): Promise<CopyRecord | undefined> {
  return readJson(bucket, COPY_RECORD, schema, signal);
}

export function writeCopyRecord(bucket: Bucket, record: CopyRecord): Promise<void> {
  return bucket.put(COPY_RECORD, new TextEncoder().encode(JSON.stringify(record)));
}

/**
 * The time between a backup and its restore, until an operator accepts the loss. A disk that has used the original, which is then
 * among `usedIds`, knows better what is missing (coverage.ts).
 */
export async function readRestoreGap(
  bucket: Bucket,
  usedIds: () => readonly string[],
  signal?: AbortSignal,
): Promise<RestoreGap | undefined> {
  try {
    const { backup } = (await readCopyRecord(bucket, signal)) ?? {};
    if (backup === undefined || usedIds().includes(backup.of)) return undefined;
    if ((await readAdoption(bucket, signal)) !== undefined) return undefined;
    // A backup has no ID, so the first ingester after the restore has made this one.
    const id = await bucket.attributes(ID_KEY, signal);
    return id && { fromMs: backup.complete_until_ms, untilMs: Math.ceil(id.modifiedMs) };
  } catch (error) {
    // Access may be denied for this folder only, which must not keep an ingester retrying.
    if (error instanceof OpError && error.code === "object-storage-refused") return undefined;
    throw error;
  }
}
