/**
 * The replicas of an acknowledged sample depend on the replication factor and the zones at the time of the write. So each ingester
 * publishes the quorums under which it accepted samples, and queries assume the weakest (completeness.ts).
 */
import type { Limits } from "../model/limits.ts";
import type { Instance } from "../ring/instance.ts";
import type { RingView } from "../ring/ring-view.ts";
import type { PastQuorum, Quorum } from "./state/quorums.ts";
import { type ReplicaState, stateOf } from "./state.ts";

/** That of a single process, and all that can be assumed of data with an unknown history. */
export const SINGLE_REPLICA: Quorum = { copies: 1, zones: 1 };

/** How far a timestamp may be ahead of its arrival: creation_grace_period (10 m by default) plus clock skew. */
export const AHEAD_MS = 15 * 60_000;

/** What a tenant's creation_grace_period adds to AHEAD_MS. Its queries reach so much further back in arrival time. */
export function extraAheadMs({
  creationGracePeriodMs,
}: Pick<Limits, "creationGracePeriodMs">): number {
  return Math.max(0, creationGracePeriodMs - 10 * 60_000);
}

export function quorumOf({ minSuccess, spansZones }: RingView): Quorum {
  return { copies: minSuccess, zones: spansZones ? minSuccess : 1 };
}

export function isWeaker(quorum: Quorum, than: Quorum): boolean {
  return quorum.copies < than.copies || quorum.zones < than.zones;
}

/** A replica with the quorums under which it may have accepted the samples in question. */
export interface Acceptor extends Pick<Instance, "id" | "zone"> {
  readonly quorums: readonly Quorum[];
}

/** Whether some acknowledged sample may be on these replicas only. */
export function mayBeQuorum(replicas: readonly Acceptor[]): boolean {
  const copies = new Set(replicas.map(({ id }) => id)).size;
  const zones = new Set(replicas.map(({ zone }) => zone)).size;
  return replicas.some(({ quorums }) => quorums.some((one) => !isWeaker({ copies, zones }, one)));
}

/**
 * Those that it has published for samples after `sinceMs`, or else `current`. More replicas than today's do not count: their
 * holders may not be in the ring, as for a member that has become a single process.
 */
export function quorumsSince(
  state: ReplicaState,
  current: Quorum,
  sinceMs: number,
): readonly Quorum[] {
  const all = quorumsOf(state, current, Number.POSITIVE_INFINITY);
  const since = all.filter(({ untilMs }) => untilMs > Math.max(0, sinceMs));
  return (since.length > 0 ? since : [current]).map(({ copies, zones }) => ({
    copies: Math.min(copies, current.copies),
    zones: Math.min(zones, current.copies),
  }));
}

/** The least that any distributor may wait for: their settings differ during a change. */
export function weakestQuorum(ingesters: RingView, distributors: RingView): Quorum {
  let { copies, zones } = quorumOf(ingesters);
  for (const { instance } of distributors.members) {
    const theirs = stateOf(instance).writeQuorum;
    copies = Math.min(copies, theirs?.copies ?? copies);
    zones = Math.min(zones, theirs?.zones ?? zones);
  }
  return { copies, zones };
}

/** An entry of release 06bb0de has only its current replication factor, which is assumed to hold until `untilMs`. */
export function quorumsOf(
  { quorums, replicationFactor = 0 }: ReplicaState,
  current: Quorum,
  untilMs: number,
): readonly PastQuorum[] {
  if (quorums !== undefined) return quorums;
  if (replicationFactor < 1) return [];
  const copies = Math.floor(replicationFactor / 2) + 1;
  return [{ copies, zones: Math.min(copies, current.zones), untilMs }];
}
