/** Whether senders can deliver, for a process that sees none of their pushes. Pure. */
import type { LimitsSource } from "../model/limits.ts";
import { type Member, type RingView, takesWrites } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { hasCapability } from "./capabilities.ts";
import { stateOf } from "./state.ts";

/** Ingester ids by gossip. Undefined in a single process. */
type Responding = ReadonlySet<string> | undefined;

/** An ingester keeps its keys while its WAL is blocked, and after its death until its heartbeat times out. */
function isFailing({ instance }: Member, responding: Responding): boolean {
  return (
    stateOf(instance).isWalBlocked === true ||
    // Release 06bb0de does not tell gossip its id.
    (responding?.has(instance.id) === false && hasCapability(instance, "repair"))
  );
}

export function acceptsPushes(shard: RingView, responding: Responding): boolean {
  const writers = shard.members.filter(takesWrites);
  // A push has keys all over the shard, and fails with any of them.
  const copies = Math.min(shard.countUnits(writers), shard.options.replicationFactor);
  const failing = writers.filter((one) => isFailing(one, responding));
  return copies - shard.countUnits(failing) >= shard.minSuccess;
}

export function refusedTenants(
  tenants: readonly string[],
  ring: Pick<RingWatch, "shard" | "view">,
  limits: LimitsSource,
  responding: Responding,
): string[] {
  const { view } = ring;
  const unfit = view.members.filter((one) => !takesWrites(one) || isFailing(one, responding));
  // The usual case needs no shards, which are costly to compute.
  const spare = view.options.replicationFactor - view.minSuccess;
  if (view.countUnits(unfit) <= spare && acceptsPushes(view, responding)) return [];
  const byShard = Map.groupBy(tenants, (tenant) =>
    ring.shard({ tenant, size: limits.forTenant(tenant).ingestionTenantShardSize }),
  );
  return [...byShard].flatMap(([shard, some]) => (acceptsPushes(shard, responding) ? [] : some));
}
