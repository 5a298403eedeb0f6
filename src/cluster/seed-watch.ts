/** Updates the list of unheard seeds in an ingester's ring entry until it is empty. */
import { type Clock, every } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { KvStore } from "../gossip/kv/kv-store.ts";
import type { RingMember } from "../replication/ring-member.ts";
import { stateOf } from "../replication/state.ts";
import { unheardSeeds } from "../replication/unheard-seeds.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import { isLiveAt, others, parseMeta } from "./members.ts";
import { RING_KEYS } from "./ring-names.ts";

const PROBE_MS = 5_000;

export interface SeedWatchDependencies {
  readonly gossip: Gossip;
  readonly store: KvStore;
  readonly member: Pick<RingMember, "instance" | "publishState">;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class SeedWatch {
  readonly #deps: SeedWatchDependencies;
  /** By seed: its addresses that have not responded, or the seed itself before it is resolved. */
  readonly #unheard: Map<string, readonly string[]>;
  readonly #heard = new Set<string>();
  readonly #probing = new Set<string>();
  /** Ingesters that gossip has shown and the ring has not: whether they have samples is not known yet. */
  readonly #entering = new Set<string>();
  readonly #subscriptions: { cancel(): void }[];
  #hasStarted = false;
  #isStopped = false;
  #logged = "";

  constructor(seeds: readonly string[], deps: SeedWatchDependencies) {
    this.#deps = deps;
    this.#unheard = new Map(seeds.map((seed) => [seed, [seed]]));
    this.#subscriptions = [
      deps.store.watchKey(RING_KEYS.ingester, RING_VALUE, () => this.#update()),
    ];
  }

  stop(): void {
    this.#isStopped = true;
    for (const subscription of this.#subscriptions) subscription.cancel();
  }

  #update(): void {
    const { gossip, store, member } = this.#deps;
    if (member.instance === undefined || this.#isStopped) return;
    const startMs = stateOf(member.instance).unheardSeeds?.sinceMs ?? 0;
    if (startMs === 0) return this.stop();
    if (!this.#hasStarted) this.#start();
    for (const { meta } of others(gossip)) {
      const id = parseMeta(meta)["ingester"];
      if (id !== undefined) this.#entering.add(id);
    }
    for (const id of store.get(RING_KEYS.ingester, RING_VALUE).keys()) this.#entering.delete(id);
    const addresses = [...this.#unheard.values()].flat().filter((one) => !this.#isHeard(one));
    const names = [...new Set([...addresses, ...this.#entering])];
    void member.publishState({ unheardSeeds: unheardSeeds(startMs, names) });
  }

  #start(): void {
    const { gossip, clock } = this.#deps;
    this.#hasStarted = true;
    this.#subscriptions.push(
      // Deferred, so that gossip is not re-entered.
      gossip.onMemberChange(() => queueMicrotask(() => this.#probe())),
      every(clock, PROBE_MS, () => {
        this.#log();
        this.#probe();
      }),
    );
    this.#probe();
  }

  #isHeard(address: string): boolean {
    if (isLiveAt(this.#deps.gossip, address)) this.#heard.add(address);
    return this.#heard.has(address);
  }

  #probe(): void {
    if (this.#isStopped) return;
    for (const [seed, addresses] of this.#unheard) {
      if (addresses.length > 0 && !this.#probing.has(seed)) void this.#probeSeed(seed);
    }
    this.#update();
  }

  /** Resolves the name again, so an address that has left DNS no longer counts. */
  async #probeSeed(seed: string): Promise<void> {
    const { gossip } = this.#deps;
    const isIpv6 = gossip.address.host.includes(":");
    this.#probing.add(seed);
    const { failures } = await gossip.join([seed], {
      // A name may have an address of each family for one member.
      skips: (address) => address.startsWith("[") !== isIpv6 || this.#isHeard(address),
      onJoined: (address) => this.#heard.add(address),
    });
    this.#probing.delete(seed);
    this.#unheard.set(
      seed,
      failures.map(({ target }) => target),
    );
    this.#update();
  }

  #log(): void {
    const seeds = [...this.#unheard]
      .filter(([, addresses]) => addresses.length > 0)
      .map(([seed]) => seed);
    if (seeds.length === 0 || seeds.join() === this.#logged) return;
    this.#logged = seeds.join();
    this.#deps.logger.warn(
      { seeds },
      "seeds of this new cluster have never joined; queries warn until they do, or until they are removed from -memberlist.join",
    );
  }
}
