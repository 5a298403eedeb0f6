/**
 * Notices that a query was planned by an outdated ring. Gossip cannot tell a querier that it has missed something, so ingesters
 * send a digest of their ring with each answer, and a querier with another one fetches their state before it trusts its plan.
 */

import type { Clock } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { hashText } from "../ring/hash-text.ts";
import type { RingView } from "../ring/ring-view.ts";
import { quorumText } from "./state/quorums.ts";
import { stateOf } from "./state.ts";

const FETCH_WAIT_MS = 2_000;

const digests = new WeakMap<RingView, string>();

/** Of who holds what. States and health are left out: an outdated one makes a request fail, which is noticed. */
export function ringDigest(view: RingView): string {
  const known = digests.get(view);
  if (known !== undefined) return known;
  const holders = view.members
    .filter(({ instance }) => instance.hasData)
    .map(({ instance }) => {
      const { id, zone, registeredAtMs, readOnly } = instance;
      const { tenantFilter, localBlocks, unverifiedMs, quorums = [] } = stateOf(instance);
      const blocks = localBlocks && `${localBlocks.untilMs} ${localBlocks.tenantFilter}`;
      // Must give the same digest as release 2eccfe18, or mixed clusters exchange their rings at every change.
      return [
        [id, zone, registeredAtMs, readOnly, tenantFilter, blocks],
        unverifiedMs?.toString(),
        quorums.filter(({ untilMs }) => untilMs > 0).map(quorumText),
      ];
    });
  const losses = view.losses.map(({ id, lostDataAtMs }) => [id, lostDataAtMs]);
  const digest = hashText(JSON.stringify([holders, losses])).toString(16);
  digests.set(view, digest);
  return digest;
}

export interface RingCatchUpDependencies {
  readonly ring: { readonly view: RingView };
  /** Merges all that this ingester knows into our ring; false if it could not be reached. */
  readonly fetchFrom: (instanceId: string) => Promise<boolean>;
  readonly clock: Clock;
}

interface Peer {
  digest: string;
  /** Its digest and ours after the last fetch. They may differ for a while, as tombstones expire by each one's clock. */
  agreed?: string;
  fetching?: { readonly digest: string; readonly done: Promise<boolean> } | undefined;
}

export class RingCatchUp {
  readonly #deps: RingCatchUpDependencies;
  readonly #peers = new Map<string, Peer>();

  constructor(deps: RingCatchUpDependencies) {
    this.#deps = deps;
  }

  /** An answer of the ingester carried this digest; release 06bb0de sends none. */
  heard(instanceId: string, digest: string | undefined): void {
    const peer = this.#peers.get(instanceId);
    if (digest === undefined) this.#peers.delete(instanceId);
    else if (peer !== undefined) peer.digest = digest;
    else {
      const { members } = this.#deps.ring.view;
      const ids = new Set(members.map(({ instance }) => instance.id));
      for (const id of this.#peers.keys()) if (!ids.has(id)) this.#peers.delete(id);
      this.#peers.set(instanceId, { digest });
    }
  }

  /** True when our ring has all that the ingester's had at its last answer; false if that cannot be had soon. */
  async with(instanceId: string): Promise<boolean> {
    const peer = this.#peers.get(instanceId);
    if (peer === undefined) return true;
    const { digest } = peer;
    const isCurrent = (): boolean => {
      const own = ringDigest(this.#deps.ring.view);
      return digest === own || peer.agreed === `${digest} ${own}`;
    };
    if (isCurrent()) return true;
    const fetched = this.#fetch(instanceId, peer, digest);
    return (await within(this.#deps.clock, FETCH_WAIT_MS, fetched)) === true || isCurrent();
  }

  /** One at a time for each ingester. One that began for another digest may be too early. */
  async #fetch(instanceId: string, peer: Peer, digest: string): Promise<boolean> {
    const running = peer.fetching;
    if (running !== undefined) {
      const isFetched = await running.done;
      if (running.digest === digest) return isFetched;
    }
    peer.fetching ??= { digest: peer.digest, done: this.#fetchNow(instanceId, peer) };
    return await peer.fetching.done;
  }

  async #fetchNow(instanceId: string, peer: Peer): Promise<boolean> {
    const { digest } = peer;
    try {
      const isFetched = await this.#deps.fetchFrom(instanceId);
      if (isFetched) peer.agreed = `${digest} ${ringDigest(this.#deps.ring.view)}`;
      return isFetched;
    } finally {
      peer.fetching = undefined;
    }
  }
}
