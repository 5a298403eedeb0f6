/**
 * The mark of a deleted tenant is Mimir's: `markers/tenant-deletion-mark.json` with the time of the request, and later the time
 * when the last block was deleted. It stays for a while, for whoever still has blocks of the tenant to upload, and to tell people.
 */
import * as z from "zod";
import { tenantDeletionMark } from "../../blocks/layout.ts";
import type { Bucket } from "../../objstore/bucket.ts";

const MARK_MAX_BYTES = 64 * 1024;

export interface TenantDeletion {
  readonly requestedAtMs: number;
  /** Absent: nothing has been deleted yet. */
  readonly finishedAtMs?: number;
  /** The deletion of its blocks has begun and is not complete. */
  readonly isPurging?: boolean;
}

export interface StoredTenantDeletion extends TenantDeletion {
  /** Of the mark, by the bucket's clock. */
  readonly modifiedMs: number;
}

const schema = z.object({
  deletion_time: z.number(),
  finished_time: z.number().default(0),
  muninn_purging: z.boolean().default(false),
});

export async function readTenantDeletion(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<StoredTenantDeletion | "unreadable" | undefined> {
  const key = tenantDeletionMark(tenant);
  const attributes = await bucket.attributes(key, signal);
  if (attributes === undefined) return undefined;
  if (attributes.sizeBytes > MARK_MAX_BYTES) return "unreadable";
  const bytes = await bucket.get(key, MARK_MAX_BYTES, signal);
  if (bytes === undefined) return undefined;
  try {
    const mark = schema.parse(JSON.parse(new TextDecoder().decode(bytes)));
    return {
      requestedAtMs: mark.deletion_time * 1000,
      ...(mark.finished_time !== 0 && { finishedAtMs: mark.finished_time * 1000 }),
      ...(mark.muninn_purging && { isPurging: true }),
      modifiedMs: attributes.modifiedMs,
    };
  } catch {
    return "unreadable";
  }
}

export function encodeTenantDeletion({
  requestedAtMs,
  finishedAtMs = 0,
  isPurging = false,
}: TenantDeletion): Uint8Array {
  const json = {
    deletion_time: Math.floor(requestedAtMs / 1000),
    finished_time: Math.floor(finishedAtMs / 1000),
    ...(isPurging && { muninn_purging: true }),
  };
  return new TextEncoder().encode(JSON.stringify(json));
}
