/** Which rulers are alive, and which of them evaluates a group. */
import { hashText } from "../ring/hash-text.ts";
import { type Member, takesWrites } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { nameIdOf } from "./store/source.ts";

/** Those of gossip, which come long before a heartbeat times out. */
interface Verdicts {
  deadAmong(ids: readonly string[]): ReadonlySet<string>;
}

export class RulerRing {
  readonly #ring: Pick<RingWatch, "view">;
  readonly #verdicts: Verdicts | undefined;

  constructor(ring: Pick<RingWatch, "view">, verdicts: Verdicts | undefined) {
    this.#ring = ring;
    this.#verdicts = verdicts;
  }

  get isEmpty(): boolean {
    return this.#ring.view.members.length === 0;
  }

  /** In the order of their ids. */
  get live(): readonly Member[] {
    const active = this.#ring.view.members.filter(takesWrites);
    const dead = this.#verdicts?.deadAmong(active.map(({ instance }) => instance.id));
    return active.filter(({ instance }) => dead?.has(instance.id) !== true);
  }
}

/**
 * Rendezvous hashing: when a ruler comes or goes, only its own groups move. Returns the owner of each
 * of a tenant's group ids. `shardSize`: rulers that work for the tenant; 0: all.
 */
export function ownersOf(
  rulers: readonly string[],
  tenant: string,
  shardSize: number,
): (groupId: string) => string | undefined {
  const shard = shardSize > 0 ? ranked(rulers, tenant).slice(0, shardSize) : rulers;
  if (shard.length <= 1) return () => shard[0];
  return (groupId) => ranked(shard, nameIdOf(groupId))[0];
}

export function ranked(ids: readonly string[], key: string): string[] {
  const seed = hashText(key);
  return ids
    .map((id) => ({ id, rank: hashText(id, seed) }))
    .sort((a, b) => a.rank - b.rank || (a.id < b.id ? -1 : 1))
    .map(({ id }) => id);
}
