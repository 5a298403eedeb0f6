/** Gossip notices a dead process within seconds, long before its heartbeats in a ring time out. */
import { LRUCache } from "lru-cache";
import type { Clock } from "../base/clock.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { Member } from "../gossip/membership/member.ts";
import { parseMeta } from "./members.ts";

export interface ReachabilityEvent {
  readonly atMs: number;
  readonly id: string;
  readonly isReachable: boolean;
}

const DEAD_MAX = 1000;
const EVENTS_MAX = 200;

export class Reachability {
  readonly #gossip: Pick<Gossip, "members">;
  /** Gossip forgets a dead member sooner than a ring may. */
  readonly #dead = new LRUCache<string, true>({ max: DEAD_MAX });
  readonly #events: ReachabilityEvent[] = [];

  readonly #idOf: (member: Member) => string;

  /** `ring`: whose instance ids members are known by. */
  constructor(
    gossip: Pick<Gossip, "members" | "onMemberChange">,
    clock: Clock,
    ring: "ingester" | "ruler" = "ingester",
  ) {
    this.#gossip = gossip;
    this.#idOf = ({ name, meta }) => {
      const ids = parseMeta(meta);
      return ids[ring] ?? ids["ingester"] ?? name;
    };
    gossip.onMemberChange(({ member }) => {
      const id = this.#idOf(member);
      // With random node names, the process that replaces a dead one may have joined already.
      const isDead =
        member.status === "dead" &&
        !gossip.members.some((other) => other.status === "alive" && this.#idOf(other) === id);
      if (isDead === this.#dead.has(id)) return;
      if (isDead) this.#dead.set(id, true);
      else this.#dead.delete(id);
      this.#events.push({ atMs: clock.nowMs(), id, isReachable: !isDead });
      this.#events.splice(0, this.#events.length - EVENTS_MAX);
    });
  }

  /** By instance id. */
  failing(): Map<string, "suspect" | "dead"> {
    const { members } = this.#gossip;
    const failing = new Map<string, "suspect" | "dead">();
    for (const member of members) {
      if (member.status === "suspect") failing.set(this.#idOf(member), "suspect");
    }
    for (const id of this.#dead.keys()) failing.set(id, "dead");
    if (failing.size === 0) return failing;
    for (const member of members) if (member.status === "alive") failing.delete(this.#idOf(member));
    return failing;
  }

  /** Oldest first. */
  events(): readonly ReachabilityEvent[] {
    return this.#events;
  }
}
