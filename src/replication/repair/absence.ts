/**
 * Until when this ingester may lack samples that other replicas have. It stores no zero at an earlier start timestamp: among
 * those samples the zero would look like a counter reset. The replicas that were there store it if it is due.
 */
import { LRUCache } from "lru-cache";
import type { Member, RingView } from "../../ring/ring-view.ts";
import { stateOf } from "../state.ts";
import { mayHoldTenant } from "../tenant-filter.ts";

const RESIZED_TENANTS_MAX = 10_000;

export class Absence {
  #untilMs = -Infinity;
  /** Of the peers at that time; undefined for one that does not say. */
  #tenantFilters: readonly (string | undefined)[] = [];
  /** Peers that took writes when the ring was last seen. */
  #owners: readonly string[] = [];
  /** By tenant. A change of the shard size starts no catch-up, so `end` keeps these. */
  readonly #resizedUntilMs = new LRUCache<string, number>({ max: RESIZED_TENANTS_MAX });

  /** `peers` have run without this ingester. Too few of them took no writes, as when a whole cluster starts. */
  note(view: RingView, peers: readonly Member[], untilMs: number): void {
    if (view.countUnits(peers) >= view.minSuccess) this.#extend(peers, untilMs);
  }

  /** A peer that leaves or becomes read-only passes its series on, unless every ingester had them all. */
  noteRing(view: RingView, peers: readonly Member[], untilMs: number): void {
    const owners = peers.flatMap(({ instance }) => (instance.readOnly ? [] : instance.id));
    const before = this.#owners;
    this.#owners = owners;
    const stayed = new Set(owners);
    if (before.length >= view.options.replicationFactor && !before.every((id) => stayed.has(id))) {
      this.#extend(peers, untilMs);
    }
  }

  /** A new shard size has given this ingester series of the tenant. */
  noteShard(tenant: string, peers: readonly Member[], untilMs: number): void {
    if (mayBeHeld(filtersOf(peers), tenant)) this.#resizedUntilMs.set(tenant, untilMs);
  }

  /** What was missed is in local blocks now, and zeros stay out of those. */
  end(): void {
    this.#untilMs = -Infinity;
    this.#tenantFilters = [];
  }

  /** -Infinity: it lacks nothing. */
  untilMs(tenant: string): number {
    return Math.max(
      mayBeHeld(this.#tenantFilters, tenant) ? this.#untilMs : -Infinity,
      this.#resizedUntilMs.get(tenant) ?? -Infinity,
    );
  }

  #extend(peers: readonly Member[], untilMs: number): void {
    this.#untilMs = Math.max(this.#untilMs, untilMs);
    this.#tenantFilters = filtersOf(peers);
  }
}

function filtersOf(peers: readonly Member[]): (string | undefined)[] {
  return peers.map(({ instance }) => stateOf(instance).tenantFilter);
}

function mayBeHeld(filters: readonly (string | undefined)[], tenant: string): boolean {
  return filters.some((filter) => filter === undefined || mayHoldTenant(filter, tenant));
}
