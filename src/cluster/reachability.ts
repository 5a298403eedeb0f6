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
/** A ring entry may arrive before the news of its process. */
const UNKNOWN_MS_MAX = 5_000;

export class Reachability {
  readonly #gossip: Pick<Gossip, "members">;
  /** Gossip forgets a dead member sooner than a ring may. */
  readonly #dead = new LRUCache<string, true>({ max: DEAD_MAX });
  /** On the monotonic clock. */
  readonly #unknownSinceMs = new LRUCache<string, number>({ max: DEAD_MAX });
  readonly #clock: Clock;
  readonly #events: ReachabilityEvent[] = [];

  /** Undefined if it has no instance in the ring. */
  readonly #idOf: (member: Member) => string | undefined;

  /** `ring`: whose instance ids members are known by. Absent: all members count, for the pages of other rings. */
  constructor(
    gossip: Pick<Gossip, "members" | "onMemberChange">,
    clock: Clock,
    ring?: "ingester" | "ruler",
  ) {
    this.#gossip = gossip;
    this.#clock = clock;
    const parsed = new WeakMap<Uint8Array, ReturnType<typeof parseMeta>>();
    this.#idOf = ({ name, meta }) => {
      const ids = parsed.get(meta) ?? parseMeta(meta);
      parsed.set(meta, ids);
      if (ring === undefined) return ids["ingester"] ?? name;
      const isInRing = (ids["role"] ?? ring)
        .split(",")
        .some((one) => one === ring || one === "all");
      return isInRing ? (ids[ring] ?? ids["ingester"] ?? name) : undefined;
    };
    gossip.onMemberChange(({ member }) => {
      const id = this.#idOf(member);
      if (id === undefined) return;
      this.#unknownSinceMs.delete(id);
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
    const failing = new Map<string, "suspect" | "dead">();
    for (const id of this.#idsThatAre("suspect")) failing.set(id, "suspect");
    for (const id of this.#dead.keys()) failing.set(id, "dead");
    if (failing.size === 0) return failing;
    for (const id of this.#idsThatAre("alive")) failing.delete(id);
    return failing;
  }

  /** The instances that are alive and not suspected. */
  responding(): Set<string> {
    return new Set(this.#idsThatAre("alive"));
  }

  #idsThatAre(status: Member["status"]): string[] {
    return this.#gossip.members.flatMap((one) => (one.status === status && this.#idOf(one)) || []);
  }

  /** Gossip tells a new process nothing of earlier deaths, so an instance that stays unknown counts too. */
  deadAmong(ids: readonly string[]): Set<string> {
    const [failing, responding] = [this.failing(), this.responding()];
    const nowMs = this.#clock.monotonicMs();
    const isDead = (id: string): boolean => {
      if (responding.has(id) || failing.has(id)) return failing.get(id) === "dead";
      const sinceMs = this.#unknownSinceMs.get(id) ?? nowMs;
      this.#unknownSinceMs.set(id, sinceMs);
      return nowMs - sinceMs >= UNKNOWN_MS_MAX;
    };
    return new Set(ids.filter(isDead));
  }

  /** Oldest first. */
  events(): readonly ReachabilityEvent[] {
    return this.#events;
  }
}
