/**
 * A tenant that somebody wants gone. The mark is Mimir's: `markers/tenant-deletion-mark.json` with the time of the wish, and later the time
 * when the last block was deleted. It stays for a while, for whoever still has blocks of the tenant to upload, and to tell people.
 */
import { z } from "zod";
import { blockFolders, isUlid, markersDirectory, tenantDeletionMark } from "../../blocks/layout.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { deleteBlock } from "./delete-block.ts";

const MARK_MAX_BYTES = 64 * 1024;

export interface TenantDeletion {
  readonly requestedAtMs: number;
  /** Absent: there are blocks left. */
  readonly finishedAtMs?: number;
}

const schema = z.object({
  deletion_time: z.number(),
  finished_time: z.number().optional(),
});

export async function readTenantDeletion(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<TenantDeletion | undefined> {
  const bytes = await bucket.get(tenantDeletionMark(tenant), MARK_MAX_BYTES, signal);
  if (bytes === undefined) return undefined;
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    value = undefined;
  }
  // A mark that cannot be read is a mark all the same.
  const mark = schema.safeParse(value).data ?? { deletion_time: 0, finished_time: undefined };
  const requestedAtMs = mark.deletion_time * 1000;
  const finished = mark.finished_time ?? 0;
  return finished === 0 ? { requestedAtMs } : { requestedAtMs, finishedAtMs: finished * 1000 };
}

export async function writeTenantDeletion(
  bucket: Bucket,
  tenant: string,
  { requestedAtMs, finishedAtMs = 0 }: TenantDeletion,
): Promise<void> {
  const json = {
    deletion_time: Math.floor(requestedAtMs / 1000),
    finished_time: Math.floor(finishedAtMs / 1000),
  };
  await bucket.put(tenantDeletionMark(tenant), new TextEncoder().encode(JSON.stringify(json)));
}

/** ULIDs of blocks, complete or not, that are still there. */
export async function blocksLeft(bucket: Bucket, tenant: string): Promise<string[]> {
  const found = new Set<string>();
  for (const folder of blockFolders(tenant)) {
    for await (const { key } of bucket.list(`${folder}/`, { delimiter: "/" })) {
      const name = key.slice(folder.length + 1, -1);
      if (key.endsWith("/") && isUlid(name)) found.add(name);
    }
  }
  return [...found];
}

export interface DeletionStep {
  readonly nowMs: number;
  /** How long the mark stays after the last block. */
  readonly cleanupDelayMs: number;
}

/** Deletes what there is, and says how many blocks that were. To be called again until the mark is gone. */
export async function deleteTenantBlocks(
  bucket: Bucket,
  tenant: string,
  { nowMs, cleanupDelayMs }: DeletionStep,
  signal: AbortSignal,
): Promise<number> {
  const deletion = await readTenantDeletion(bucket, tenant, signal);
  if (deletion === undefined) return 0;
  const blocks = await blocksLeft(bucket, tenant);
  const mark = tenantDeletionMark(tenant);
  const isOver = (deletion.finishedAtMs ?? nowMs) + cleanupDelayMs <= nowMs;
  // The index goes first: queries do not look for blocks that are about to go.
  for await (const { key } of bucket.list(`${tenant}/`, { delimiter: "/" })) {
    if (!key.endsWith("/")) await bucket.delete(key);
  }
  for (const ulid of blocks) {
    signal.throwIfAborted();
    await deleteBlock(bucket, { tenant, ulid });
  }
  if (blocks.length > 0 || deletion.finishedAtMs === undefined) {
    await writeTenantDeletion(bucket, tenant, { ...deletion, finishedAtMs: nowMs });
  } else if (isOver) {
    // Nothing else: blocks that have come since are those of a new life.
    for (const folder of blockFolders(tenant)) {
      for await (const { key } of bucket.list(markersDirectory(folder))) {
        if (key !== mark) await bucket.delete(key);
      }
    }
    await bucket.delete(mark);
  }
  return blocks.length;
}
