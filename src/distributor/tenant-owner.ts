/** One distributor knows the origins of a tenant's series, and the others ask it (decision 0048). */
import { OpError } from "../base/errors.ts";
import { hashText } from "../ring/hash-text.ts";
import { type Member, takesWrites } from "../ring/ring-view.ts";

export interface OwnerDependencies {
  /** It is absent if this distributor is only the last resort. */
  readonly ownId?: string;
  readonly distributors: () => readonly Member[];
  /** Whether gossip has declared it dead, which it does before the ring. */
  readonly isDead: (instanceId: string) => boolean;
}

/** The member is not running. After a timeout it may still be working, so the sender has to retry. */
const NOT_RUNNING = new Set(["ingester-unreachable", "stopping"]);

/** Resolves to undefined if this distributor is the owner. */
export async function askOwner<Result>(
  tenant: string,
  { ownId, distributors, isDead }: OwnerDependencies,
  ask: (owner: Member) => Promise<Result>,
): Promise<Result | undefined> {
  // Rendezvous hashing: a member that comes or goes moves only its own tenants.
  const rankOf = (id: string): number => hashText(id, hashText(tenant));
  const ownRank = ownId === undefined ? -Infinity : rankOf(ownId);
  const before = distributors()
    .filter(takesWrites)
    .filter(({ instance }) => rankOf(instance.id) > ownRank && !isDead(instance.id))
    .sort((left, right) => rankOf(right.instance.id) - rankOf(left.instance.id));
  for (const member of before) {
    try {
      return await ask(member);
    } catch (error) {
      if (!(error instanceof OpError && NOT_RUNNING.has(error.code))) throw error;
    }
  }
  return undefined;
}
