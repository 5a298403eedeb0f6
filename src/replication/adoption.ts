import * as z from "zod";
import { OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { hasDeletionMark, listDeletedTenants } from "../blocks/deleted-tenants.ts";
import { type PastDeletion, readDeletionHistory } from "../blocks/deletions/deletions-store.ts";
import { listTenants } from "../blocks/tenants.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { keyOf, RECORDS_PREFIX, readJson } from "./disk-record.ts";

export const ADOPT = "muninn tool bucket adopt";

/** The adoption record is stored beside the disk records, so that backups leave it out too. */
const KEY = `${RECORDS_PREFIX}adopted.json`;
const SUCCEEDS_MAX = 64;
const REQUESTS_MAX = 16;

const schema = z.object({
  version: z.literal(1),
  /** IDs of former buckets. A disk that used one of them may use this bucket. */
  succeeds: z.array(z.string()),
  /** Counts adoptions, so that ingesters notice a new one without comparing clocks. */
  count: z.int(),
});

export interface Adoption extends z.infer<typeof schema> {
  /** The time of the last adoption, by the bucket's clock. */
  readonly atMs: number;
}

export async function readAdoption(
  bucket: Bucket,
  signal?: AbortSignal,
): Promise<Adoption | undefined> {
  const attributes = await bucket.attributes(KEY, signal);
  const stored = attributes && (await readJson(bucket, KEY, schema, signal));
  return stored && { ...stored, atMs: attributes.modifiedMs };
}

/**
 * With `forgetDisks`, gives up only the samples of those disks. Otherwise accepts the bucket as it is: missing blocks are gone, and disks
 * that have used the bucket `from` may use this one. Throws OpError "not-found" for a disk without a record.
 */
export async function adopt(
  bucket: Bucket,
  {
    from,
    forgetDisks = [],
  }: { readonly from?: string | undefined; readonly forgetDisks?: readonly string[] },
): Promise<void> {
  await mustHaveRecords(bucket, forgetDisks);
  if (from !== undefined || forgetDisks.length === 0) {
    const { succeeds = [], count = 0 } = (await readAdoption(bucket)) ?? {};
    const ids = [...new Set([...succeeds, from ?? []].flat())].slice(-SUCCEEDS_MAX);
    const json = JSON.stringify({ version: 1, succeeds: ids, count: count + 1 });
    await bucket.put(KEY, new TextEncoder().encode(json));
  }
  for (const id of forgetDisks) await bucket.put(keyOf(id), new Uint8Array(0));
}

/** Throws OpError "not-found" for a disk without a record. */
export async function mustHaveRecords(bucket: Bucket, diskIds: readonly string[]): Promise<void> {
  for (const id of diskIds) {
    if ((await bucket.attributes(keyOf(id))) !== undefined) continue;
    throw new OpError(
      "not-found",
      `${bucket.name} has no record of a disk ${id}; nothing was changed`,
    );
  }
}

export interface TenantDeletions {
  readonly tenant: string;
  /** The tenant's data from before this time is deleted. */
  readonly deletedAtMs: number | undefined;
  /** True while the tenant's deletion is in progress. */
  readonly hasMark: boolean;
  readonly series: readonly PastDeletion[];
}

/** Lists every deletion in the bucket that an ingester would apply to its disk, or a ruler to its rules. */
export async function listDeletions(
  bucket: Bucket,
  signal: AbortSignal,
): Promise<TenantDeletions[]> {
  const deleted = await listDeletedTenants(bucket, signal);
  const tenants = new Set([...(await listTenants(bucket, signal)), ...deleted.keys()]);
  const all = await mapConcurrently([...tenants], REQUESTS_MAX, async (tenant) => ({
    tenant,
    deletedAtMs: deleted.get(tenant),
    hasMark: await hasDeletionMark(bucket, tenant, signal),
    series: await readDeletionHistory(bucket, tenant, signal),
  }));
  return all.filter((one) => one.deletedAtMs !== undefined || one.hasMark || one.series.length > 0);
}
