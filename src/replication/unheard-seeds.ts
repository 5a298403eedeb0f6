/**
 * A seed that has never joined a new cluster may hold samples: it may be a former single process, or part of a cluster founded
 * across a partition. Ingesters publish such seeds (cluster/seed-watch.ts), and queries warn.
 */
import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import { isMember } from "../ring/instance.ts";
import { namesText, type ReplicaState, stateOf } from "./state.ts";

export function unheardSeeds(
  sinceMs: number,
  seeds: readonly string[],
): ReplicaState["unheardSeeds"] {
  return seeds.length === 0 ? undefined : { sinceMs, names: namesText(seeds) };
}

/** The cluster's start, if an ingester that enters now founds it or finds others still waiting; else 0. */
export function seedWaitStartMs(ring: RingDescriptor, hasData: boolean, nowMs: number): number {
  // Those that have left do not know who has stayed.
  const members = [...ring.values()].filter(isMember);
  // A former single process founds a cluster too, although it has data.
  const known = hasData ? [...ring.values()] : members;
  if (known.every((one) => !one.hasData && one.firstDataAtMs === 0)) return nowMs;
  // If all have left while they waited, the wait goes on.
  const waiting = members.some(({ hasData }) => hasData) ? members : [...ring.values()];
  const startsMs = waiting.map((one) => stateOf(one).unheardSeeds?.sinceMs ?? 0);
  return Math.max(0, maxOf(startsMs));
}
