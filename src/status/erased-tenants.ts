/** Tells the lists that a process keeps in memory when to drop a deleted tenant, whose ID may go to a new owner. */
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { Rings } from "../cluster/rings.ts";
import { announcedDeletions, deletedByMs } from "../replication/deletion-state.ts";

interface Parts {
  readonly rings: Pick<Rings, "ingester" | "compactor">;
  readonly deletedTenants?: DeletedTenants;
}

type Forget = (isErased: (tenant: string) => boolean) => void;

export function onTenantsErased({ rings, deletedTenants }: Parts, forget: Forget): void {
  if (deletedTenants === undefined) followRing(rings, forget);
  else followBucket(deletedTenants, forget);
}

/** It forgets again until the ID is free, because the former owner's dashboards and senders may still be running. */
function followBucket(deleted: DeletedTenants, forget: Forget): void {
  const endedAtMs = new Map<string, number>();
  let isChecking = false;
  const check = async (): Promise<void> => {
    for (const tenant of deleted.tenants()) {
      const atMs = deleted.deletedAtMs(tenant);
      if (atMs === undefined || atMs === endedAtMs.get(tenant)) continue;
      const isErasing = await deleted.tryIsErasing(tenant);
      forget((one) => one === tenant);
      if (isErasing === false) endedAtMs.set(tenant, atMs);
    }
  };
  deleted.onRefresh(async () => {
    if (isChecking) return;
    isChecking = true;
    // A listing must not wait for one mark after another.
    void check().finally(() => (isChecking = false));
  });
}

/** A distributor has no bucket. The ring's filter may name too many tenants, which costs only their recent rejections. */
function followRing({ compactor, ingester }: Parts["rings"], forget: Forget): void {
  let known = "";
  ingester.onChange(() => {
    const announced = announcedDeletions(compactor.view, ingester.view);
    if (announced !== known) forget((tenant) => deletedByMs(ingester.view, tenant) >= 0);
    known = announced;
  });
}
