import { hashText } from "../ring/hash-text.ts";
import { takesWrites } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";

/** Who does what. All is shared out so that each piece of work is one compactor's, as far as all see the same ring. */
export interface Ownership {
  /** This process cleans the tenant and writes its bucket index. */
  ownsTenant(tenant: string): boolean;
  ownsJob(tenant: string, key: string): boolean;
}

/** A compactor without others. */
export const OWNS_ALL: Ownership = { ownsTenant: () => true, ownsJob: () => true };

/**
 * Each piece of work is for the member that has the lowest hash with it (rendezvous hashing): when one comes or goes, only its own work changes
 * hands. Two that see different rings for a moment may do a job twice; one of the two results is then marked.
 */
export function ringOwnership(
  ring: Pick<RingWatch, "view">,
  id: string,
  /** Compactors that work for a tenant; 0: all. */
  shardSizeOf: (tenant: string) => number,
): Ownership {
  const owns = (tenant: string, key: string): boolean => {
    const members = ring.view.members.filter(takesWrites).map(({ instance }) => instance.id);
    const size = shardSizeOf(tenant);
    const shard = size > 0 ? inRankOrder(members, tenant).slice(0, size) : members;
    return inRankOrder(shard, key)[0] === id;
  };
  return { ownsTenant: (tenant) => owns(tenant, tenant), ownsJob: owns };
}

function inRankOrder(ids: readonly string[], key: string): string[] {
  const seed = hashText(key);
  const ranked = ids.map((id) => ({ id, rank: hashText(id, seed) }));
  return ranked
    .sort((left, right) => left.rank - right.rank || (left.id < right.id ? -1 : 1))
    .map(({ id }) => id);
}
