/** While a tenant's deletion mark is in the bucket the compactor deletes whatever is uploaded, so the ingester keeps nothing of it. */
import { OpError } from "../base/errors.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { expire, type Tenants } from "./tenants.ts";

export async function mustNotBeDeleting(
  name: string,
  deleted: DeletedTenants | undefined,
): Promise<void> {
  if (!(await deleted?.isDeleting(name))) return;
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
    if (await deleted.isDeleting(tenant.name)) expire(tenant);
    else await tenants.date(tenant, deletedAtMs);
  }
}
