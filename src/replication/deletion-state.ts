/** What ingesters say in the ring about tenant deletions, so that queries warn while a process cannot read them from the bucket. */

import { type RingView, servesReads } from "../ring/ring-view.ts";
import { type ReplicaState, stateOf } from "./state.ts";
import { mayHoldTenant, tenantFilter } from "./tenant-filter.ts";

/** A false positive costs only a warning, during a fault that concerns another tenant. */
const FILTER_BYTES_MAX = 32;

export type DeletionState = Pick<ReplicaState, "missesDeletions" | "deletedTenants">;

interface Listing {
  readonly isCutOff: boolean;
  readonly latestMs: number;
  tenants(): ReadonlySet<string>;
}

/** The state is published every second, and the list only grows. */
const filters = new WeakMap<ReadonlySet<string>, string>();

function filterOf(tenants: ReadonlySet<string>): string {
  const filter = filters.get(tenants) ?? tenantFilter(tenants, FILTER_BYTES_MAX);
  filters.set(tenants, filter);
  return filter;
}

export function deletionState(listing: Listing): DeletionState {
  const { isCutOff, latestMs } = listing;
  return {
    missesDeletions: isCutOff || undefined,
    deletedTenants:
      latestMs < 0 ? undefined : { latestMs, tenantFilter: filterOf(listing.tenants()) },
  };
}

/** The ingesters that may serve samples of a tenant whose deletion has ended. */
export function cutOffIngesters(view: RingView): string[] {
  return view.members
    .filter((member) => servesReads(member) && stateOf(member.instance).missesDeletions)
    .map(({ instance }) => instance.id);
}

/** Changes when a member has learned of a tenant's deletion. */
export function announcedDeletions(compactors: RingView, ingesters: RingView): string {
  const known = [...compactors.members, ...ingesters.members].flatMap(({ instance }) => {
    const { deletedTenants } = stateOf(instance);
    return deletedTenants ? `${deletedTenants.latestMs} ${deletedTenants.tenantFilter}` : [];
  });
  return [...new Set(known)].sort().join();
}

/** No ingester knows of a later deletion of this tenant. -1: none knows of any. */
export function deletedByMs(view: RingView, tenant: string): number {
  let atMs = -1;
  for (const { instance } of view.members) {
    const known = stateOf(instance).deletedTenants;
    if (known !== undefined && known.latestMs > atMs && mayHoldTenant(known.tenantFilter, tenant))
      atMs = known.latestMs;
  }
  return atMs;
}
