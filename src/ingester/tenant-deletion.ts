/** A suspended tenant takes no pushes. Once it is being erased, the compactor deletes whatever is uploaded, so the ingester keeps nothing of it. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { expire, type Tenant, type Tenants } from "./tenants.ts";

/** An ingester that can reach the bucket learns of a deletion within this time. */
const NOTICE_MS = 10_000;

export async function mustNotBeDeleting(
  name: string,
  deleted: DeletedTenants | undefined,
): Promise<void> {
  if (!(await deleted?.isDeletingForPush(name))) return;
  throw new OpError(
    "tenant-deleted",
    `tenant ${name} is being deleted and accepts no samples (err-mimir-tenant-deleted). It can be used again -compactor.tenant-cleanup-delay after its last block is gone`,
  );
}

/** Extends a deletion to a head that was opened after the request, before this process could learn of it, and dates those opened in an outage. */
export async function expireMarked(tenants: Tenants, deleted: DeletedTenants): Promise<void> {
  for (const tenant of tenants.allLive()) {
    const deletedAtMs = deleted.deletedAtMs(tenant.name);
    if (deletedAtMs === undefined) continue;
    const isErasing = await deleted.tryIsErasing(tenant.name);
    if (isErasing) expire(tenant);
    else if (isErasing === false) await tenants.date(tenant, deletedAtMs);
  }
}

/**
 * Whether deleted data may include samples that were acknowledged after the deletion had ended, by an ingester that was cut off
 * from the bucket. They cannot be told from the older ones.
 */
export async function mayHaveLaterSamples(
  { name, head, blocks, openSinceMs, lastPushMs }: Tenant,
  deleted: DeletedTenants | undefined,
  clock: Clock,
): Promise<boolean> {
  const hasPushed = lastPushMs > openSinceMs;
  const pushedAtMs = hasPushed ? clock.nowMs() - (clock.monotonicMs() - lastPushMs) : 0;
  // After a restart only the timestamps are left.
  const writtenAtMs = Math.max(pushedAtMs, head.maxTimeMs ?? 0, blocks.endMs);
  return await isAfterDeletion(name, writtenAtMs, deleted);
}

/** Whether a write at this time came after the tenant's deletion had ended. */
export async function isAfterDeletion(
  name: string,
  writtenAtMs: number,
  deleted: DeletedTenants | undefined,
): Promise<boolean> {
  if (writtenAtMs <= (deleted?.deletedAtMs(name) ?? Infinity) + NOTICE_MS) return false;
  return !(await deleted?.tryIsErasing(name));
}
