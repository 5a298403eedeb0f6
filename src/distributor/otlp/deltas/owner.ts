/** One distributor adds up a tenant's deltas, and the others forward them (docs/internals/decisions/0028-otlp-deltas.md). */
import { OpError } from "../../../base/errors.ts";
import { hashText } from "../../../ring/hash-text.ts";
import { type Member, takesWrites } from "../../../ring/ring-view.ts";
import type { DeltaOwner, ExportResult, ForwardedExport } from "../../../rpc/calls/otlp.ts";
import type { Clients } from "../../../rpc/http/rpc-pool.ts";

export interface OwnerDependencies {
  readonly ownId: string;
  readonly distributors: () => readonly Member[];
  /** Whether gossip has declared it dead, which it does before the ring. */
  readonly isDead: (instanceId: string) => boolean;
  readonly pool: Clients<DeltaOwner>;
}

/** The member is not running. After a timeout it may still be adding, so the sender has to retry. */
const NOT_RUNNING = new Set(["ingester-unreachable", "stopping"]);

/** Resolves to undefined if this distributor is the owner. */
export async function forwardToOwner(
  request: ForwardedExport,
  { ownId, distributors, isDead, pool }: OwnerDependencies,
): Promise<ExportResult | undefined> {
  // Rendezvous hashing: a member that comes or goes moves only its own tenants.
  const rankOf = (id: string): number => hashText(id, hashText(request.tenant));
  const before = distributors()
    .filter(takesWrites)
    .map(({ instance }) => instance)
    .filter((one) => rankOf(one.id) > rankOf(ownId) && !isDead(one.id))
    .sort((left, right) => rankOf(right.id) - rankOf(left.id));
  for (const { id: instanceId, address } of before) {
    try {
      return await pool.clientFor({ instanceId, address }).export(request);
    } catch (error) {
      if (!(error instanceof OpError && NOT_RUNNING.has(error.code))) throw error;
    }
  }
  return undefined;
}
