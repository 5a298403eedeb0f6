/** A ring for its pages, together with what gossip knows of its members. For pages only: pushes and queries go by heartbeats. */

import { type RestartSafety, restartSafety } from "../../replication/restart-safety.ts";
import { isStopped } from "../../replication/succession.ts";
import { type Impact, whatIf } from "../../ring/impact.ts";
import { RingView } from "../../ring/ring-view.ts";
import type { RingWatch } from "../../ring/ring-watch.ts";
import type { InstanceStatus, RingStatus } from "../../ring/status.ts";
import { ringKind } from "./ring-kind.ts";
import type { RingEvent, RingPageSource } from "./ring-source.ts";

export interface GossipNews {
  failing(): ReadonlyMap<string, "suspect" | "dead">;
  events(): readonly {
    readonly atMs: number;
    readonly id: string;
    readonly isReachable: boolean;
  }[];
}

const NO_GOSSIP: GossipNews = { failing: () => new Map(), events: () => [] };
const SINGLE_PROCESS: RestartSafety = {
  verdict: "never",
  reasons: ["this is a single process, so a restart interrupts writes; senders retry them"],
};

/** A single process has no `gossip`. */
export function watchedRing(ring: RingWatch, gossip: GossipNews = NO_GOSSIP): RingPageSource {
  let last: { readonly key: string; readonly quorum: Impact } | undefined;
  const quorumWithout = (dead: readonly string[]): Impact => {
    const key = JSON.stringify([ring.version, dead]);
    if (last?.key === key) return last.quorum;
    last = { key, quorum: whatIf(withDead(ring.view, dead)) };
    return last.quorum;
  };
  const restart = () =>
    gossip === NO_GOSSIP ? SINGLE_PROCESS : restartSafety(ring, notHeardFrom(ring, gossip));
  return {
    name: ring.name,
    tokensOf: (id) => ring.tokensOf(id),
    impactWithout: (id) => {
      const dead = [...gossip.failing()].flatMap(([other, how]) => (how === "dead" ? [other] : []));
      return ring.impactWithout(id, withDead(ring.view, dead));
    },
    forget: (id) => ring.forget(id),
    status: () => withGossip(ring.status(), gossip, quorumWithout),
    events: () => [...gossipEvents(ring, gossip), ...ring.events()].sort((a, b) => b.atMs - a.atMs),
    ...(ringKind(ring.name).hasQuorum && { restart }),
  };
}

function withDead(view: RingView, dead: readonly string[]): RingView {
  if (dead.length === 0) return view;
  const members = view.members.map((member) =>
    dead.includes(member.instance.id) ? { ...member, isAlive: false } : member,
  );
  const { table, losses, lastLossMs, behindMs } = view;
  return new RingView(members, view.options, { table, losses, lastLossMs, behindMs });
}

/** A restarted process is back in gossip before it replaces its old entry, which is still ACTIVE and caught up. */
function notHeardFrom(ring: RingWatch, gossip: GossipNews): Set<string> {
  const ids = new Set(gossip.failing().keys());
  const backAtMs = new Map(gossip.events().map(({ id, atMs }) => [id, atMs]));
  if (backAtMs.size === 0) return ids;
  const { instances, nowMs } = ring.status();
  for (const { id, heartbeatAgeMs } of instances) {
    if (nowMs - heartbeatAgeMs < (backAtMs.get(id) ?? -Infinity)) ids.add(id);
  }
  return ids;
}

function withGossip(
  status: RingStatus,
  gossip: GossipNews,
  quorumWithout: (dead: readonly string[]) => Impact,
): RingStatus {
  const failing = gossip.failing();
  const instances = status.instances.map((instance): InstanceStatus => {
    const known = failing.get(instance.id);
    const hasStopped = isStopped(instance);
    return {
      ...instance,
      ...(known && { gossip: known }),
      ...(hasStopped && { hasStopped }),
      isAlive: instance.isAlive && known !== "dead" && !hasStopped,
    };
  });
  const dead = instances.filter((instance) => instance.gossip === "dead").map(({ id }) => id);
  const zones = status.zones.map((zone) => ({
    ...zone,
    alive: instances.filter((instance) => instance.isAlive && instance.zone === zone.zone).length,
  }));
  return {
    ...status,
    instances,
    zones,
    quorum: dead.length === 0 ? status.quorum : quorumWithout(dead),
  };
}

function gossipEvents(ring: RingWatch, gossip: GossipNews): RingEvent[] {
  return gossip
    .events()
    .filter(({ id }) => ring.descriptor.has(id))
    .map(({ atMs, id, isReachable }) => ({
      atMs,
      text: isReachable
        ? `${id} responds to gossip again`
        : `${id} is unreachable: gossip declared it dead`,
    }))
    .toReversed();
}
