/** Whether senders can deliver, for a process that sees none of their pushes. */
import { LRUCache } from "lru-cache";
import type { LimitsSource } from "../model/limits.ts";
import { type Member, type RingView, takesWrites } from "../ring/ring-view.ts";
import { shuffleShard } from "../ring/shuffle-shard.ts";
import { REPLICA_RULES } from "./rules.ts";
import { stateOf } from "./state.ts";

/** Ingester ids by gossip. Undefined in a single process. */
type Responding = ReadonlySet<string> | undefined;

const TENANTS_MAX = 100_000;
/** The ring's own cache of shards holds token tables, and so has room for few. */
const VERDICTS = new WeakMap<RingView, { unfit: string; byShard: LRUCache<string, boolean> }>();

/** An ingester keeps its keys while its WAL is blocked, and after its death until its heartbeat times out. */
function isFailing({ instance }: Member, responding: Responding): boolean {
  return stateOf(instance).isWalBlocked === true || responding?.has(instance.id) === false;
}

/** The most replicas of one key that can be on these members. */
function replicasOn({ options, zones }: RingView, members: readonly Member[]): number {
  const perZone = Math.ceil(options.replicationFactor / zones.length);
  const byZone = Map.groupBy(members, ({ instance }) => (options.zoneAware ? instance.zone : ""));
  const copies = byZone.values().reduce((sum, some) => sum + Math.min(perZone, some.length), 0);
  return Math.min(copies, options.replicationFactor);
}

/** A push has keys all over the shard, and fails with any of them. */
export function acceptsPushes(
  view: RingView,
  responding: Responding,
  shard: readonly Member[] = view.members,
): boolean {
  const writers = shard.filter(takesWrites);
  const failing = writers.filter((one) => isFailing(one, responding));
  return replicasOn(view, writers) - replicasOn(view, failing) >= view.minSuccess;
}

export function refusedTenants(
  tenants: readonly string[],
  view: RingView,
  limits: LimitsSource,
  responding: Responding,
): string[] {
  const unfit = view.members.filter((one) => !takesWrites(one) || isFailing(one, responding));
  const acceptsWhole = acceptsPushes(view, responding);
  const spare = view.options.replicationFactor - view.minSuccess;
  if (acceptsWhole && replicasOn(view, unfit) <= spare) return [];
  const verdicts = verdictsOf(view, JSON.stringify(unfit.map(({ instance }) => instance.id)));
  return tenants.filter((tenant) => {
    const size = limits.forTenant(tenant).ingestionTenantShardSize;
    if (size <= 0) return !acceptsWhole;
    const key = `${size} ${tenant}`;
    const accepts =
      verdicts.get(key) ??
      acceptsPushes(view, responding, shuffleShard(view, { tenant, size }, REPLICA_RULES).members);
    verdicts.set(key, accepts);
    return !accepts;
  });
}

function verdictsOf(view: RingView, unfit: string): LRUCache<string, boolean> {
  const known = VERDICTS.get(view);
  if (known?.unfit === unfit) return known.byShard;
  // By size, so that it allocates nothing in advance.
  const byShard = new LRUCache<string, boolean>({ maxSize: TENANTS_MAX, sizeCalculation: () => 1 });
  VERDICTS.set(view, { unfit, byShard });
  return byShard;
}
