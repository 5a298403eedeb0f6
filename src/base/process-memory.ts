/**
 * The one account of a process's memory (decision 38). Owners enter what lasts. Requests get a share of what that leaves, as the limits
 * of their budgets (memory-budget.ts). A tenant may add to what lasts only while enough stays free, and the larger it is, the more that is.
 */

import { OpError } from "./errors.ts";
import { mib } from "./spare-memory.ts";

const MEMORY_OWNERS = [
  "runtime",
  "heads",
  "cuts",
  "tenants",
  "known-series",
  "standby-pushes",
  "exemplars-metadata",
  "alerts",
  "rule-groups",
  "caches",
  "block-indexes",
  "compaction",
] as const;
export type MemoryOwner = (typeof MEMORY_OWNERS)[number];

/** Of the limit. The rest is kept for requests and their garbage. */
const LASTING_SHARE = 0.8;
/** Of what lasting owners leave. The rest is for the garbage of requests. */
const REQUESTS_SHARE = 0.6;
/** A tenant with a share `s` of the capacity leaves this times the root of `s` free. Alone, it gets 88 %. */
const KEPT_FREE = 1 / 8;
/** Of the capacity, for the tenants that are here: a flood of new ones does not stop their new series. */
const KEPT_FROM_NEW_TENANTS = 0.025;

/** Of the limit: how much further the samples of admitted series may go, before they have to wait for a cut. */
const SAMPLES_OVERDRAFT = 0.025;
/** Of the capacity: the size up to which a tenant is small. */
const SMALL_TENANT_SHARE = 0.01;
/** Of the limit: what the heads of small tenants may add together while memory is short, however far others have overshot. */
const SMALL_TENANTS_RESERVE = 0.025;

/** A cache that gives up its least recently used entry with `pop`, as an LRUCache does. */
export interface Evictable {
  readonly calculatedSize: number;
  pop(): unknown;
}

/** What one owner keeps for one tenant, or for the process. */
export interface Holding {
  readonly bytes: number;
  /** For memory that is allocated already, or that must be. 0 returns everything. */
  set(bytes: number): void;
  /** Like `set`, but changes nothing and returns false if that is more than now and there is no room. */
  trySet(bytes: number): boolean;
}

export class ProcessMemory {
  readonly limitBytes: number;
  /** What lasting owners may hold together. */
  readonly capacityBytes: number;
  #heldBytes = 0;
  /** The part of `#shortBytes` that the heads of small tenants have added, less what any head has returned since. */
  #reserveUsedBytes = 0;
  readonly #heldByOwner = new Map<MemoryOwner, number>();
  readonly #heldByTenant = new Map<string, number>();
  readonly #watched: { readonly owner: MemoryOwner; readonly bytes: () => number }[] = [];

  readonly #caches: Evictable[] = [];
  readonly #requests: { readonly usedBytes: number }[] = [];

  constructor(limitBytes = Infinity) {
    this.limitBytes = limitBytes;
    this.capacityBytes = Math.floor(limitBytes * LASTING_SHARE);
  }

  get lastingBytes(): number {
    return this.keptBytes + this.#cachedBytes;
  }

  /** What lasts and cannot be evicted. */
  get keptBytes(): number {
    let sum = this.#heldBytes;
    for (const { bytes } of this.#watched) sum += bytes();
    return sum;
  }

  get #cachedBytes(): number {
    let sum = 0;
    for (const { calculatedSize } of this.#caches) sum += calculatedSize;
    return sum;
  }

  /** What requests hold now. */
  get passingBytes(): number {
    let sum = 0;
    for (const { usedBytes } of this.#requests) sum += usedBytes;
    return sum;
  }

  /** By how much lasting owners are beyond their capacity, or beyond what requests leave. */
  get #shortBytes(): number {
    const bytesMax = Math.min(this.capacityBytes, this.limitBytes - this.passingBytes);
    return Math.max(0, this.keptBytes - bytesMax);
  }

  /** What all requests may hold together now. It has a floor, also if lasting owners are beyond their capacity. */
  get requestBytes(): number {
    const leftBytes = this.limitBytes - Math.min(this.lastingBytes, this.capacityBytes);
    return Math.floor(Math.min(this.limitBytes / 2, leftBytes * REQUESTS_SHARE));
  }

  hold(owner: MemoryOwner, tenant?: string): Holding {
    return new HeldMemory(this, owner, tenant);
  }

  /** @internal For HeldMemory. */
  enter(owner: MemoryOwner, tenant: string | undefined, addedBytes: number): void {
    this.#heldBytes += addedBytes;
    let usedBytes = this.#reserveUsedBytes;
    if (owner === "heads" && tenant !== undefined)
      usedBytes += Math.min(addedBytes, this.#whileSmall(tenant));
    this.#reserveUsedBytes = Math.max(0, Math.min(usedBytes, this.#shortBytes));
    add(this.#heldByOwner, owner, addedBytes);
    if (tenant !== undefined) add(this.#heldByTenant, tenant, addedBytes);
    this.trimCaches();
  }

  /** For an owner that bounds itself and knows its size. `bytes` is called often, and must take constant time. */
  watch(owner: MemoryOwner, bytes: () => number): void {
    this.#watched.push({ owner, bytes });
  }

  watchRequests(budget: { readonly usedBytes: number }): void {
    this.#requests.push(budget);
  }

  /** Caches get what the other owners leave. Call `trimCaches` after adding to one. */
  watchCache(cache: Evictable): void {
    this.#caches.push(cache);
  }

  /** `requestBytes`: the value that the getter of that name should reach, as far as caches are in the way. */
  trimCaches(requestBytes = 0): void {
    const lastingBytesMax = this.limitBytes - requestBytes / REQUESTS_SHARE;
    const bytesMax = Math.max(0, Math.min(this.capacityBytes, lastingBytesMax) - this.keptBytes);
    while (this.#cachedBytes > bytesMax)
      this.#caches.reduce((a, b) => (b.calculatedSize > a.calculatedSize ? b : a)).pop();
  }

  /** The bytes that the tenant may add now. Without a tenant: all that is free. */
  roomFor(tenant?: string): number {
    const freeBytes = Math.max(0, this.capacityBytes - this.keptBytes);
    return tenant === undefined ? freeBytes : this.#room(this.bytesOfTenant(tenant), freeBytes);
  }

  /** For the first thing that an owner keeps of a tenant. */
  roomToStart(tenant: string): number {
    if (this.limitBytes === Infinity) return Infinity;
    const leftBytes = this.roomFor() - KEPT_FROM_NEW_TENANTS * this.capacityBytes;
    return Math.max(0, Math.min(this.roomFor(tenant), leftBytes));
  }

  roomForSeries(tenant: string): number {
    return Math.max(this.roomFor(tenant), this.#roomInReserve(tenant));
  }

  /** Less than `roomForSeries` while requests still hold what they got when more was free. */
  roomForSeriesNow(tenant: string): number {
    const unusedBytes = this.limitBytes - this.keptBytes - this.passingBytes;
    return Math.max(Math.min(this.roomFor(tenant), unusedBytes), this.#roomInReserve(tenant));
  }

  roomForSamples(tenant: string): number {
    const bytesMax = this.capacityBytes + SAMPLES_OVERDRAFT * this.limitBytes;
    const freeBytes = Math.max(0, bytesMax - this.keptBytes);
    return Math.max(this.#room(this.bytesOfTenant(tenant), freeBytes), this.#roomInReserve(tenant));
  }

  #roomInReserve(tenant: string): number {
    const usedBytes = Math.min(this.#reserveUsedBytes, this.#shortBytes);
    const freeBytes = Math.max(0, SMALL_TENANTS_RESERVE * this.limitBytes - usedBytes);
    return Math.min(this.#whileSmall(tenant), this.#room(this.bytesOfTenant(tenant), freeBytes));
  }

  /** What the tenant may add before it is no longer small. */
  #whileSmall(tenant: string): number {
    return Math.max(0, SMALL_TENANT_SHARE * this.capacityBytes - this.bytesOfTenant(tenant));
  }

  #room(ownBytes: number, freeBytes: number): number {
    const { capacityBytes } = this;
    if (capacityBytes === Infinity) return Infinity;
    // The size at which what stays free is what the tenant has to leave: size + factor * root(size) = own + free.
    const half = (KEPT_FREE * Math.sqrt(capacityBytes)) / 2;
    const sizeMaxBytes = (Math.sqrt(half * half + ownBytes + freeBytes) - half) ** 2;
    return Math.max(0, Math.floor(sizeMaxBytes - ownBytes));
  }

  bytesOfTenant(tenant: string): number {
    return this.#heldByTenant.get(tenant) ?? 0;
  }

  bytesOf(owner: MemoryOwner): number {
    let sum = (this.#heldByOwner.get(owner) ?? 0) + (owner === "caches" ? this.#cachedBytes : 0);
    for (const one of this.#watched) if (one.owner === owner) sum += one.bytes();
    return sum;
  }

  get byOwner(): Record<string, number> {
    const lasting = MEMORY_OWNERS.map((owner) => [owner, this.bytesOf(owner)] as const);
    return { ...Object.fromEntries(lasting), requests: this.passingBytes };
  }

  /** The error for a tenant that has no room. `what`: "50,000 alerts". `cure`: what the tenant can do. */
  refusal(tenant: string, what: string, cure: string): OpError {
    return new OpError(
      "memory-full",
      `no memory for ${what}: the process has ${mib(this.limitBytes)}, of which ${mib(this.keptBytes)} hold lasting data, ${mib(this.bytesOfTenant(tenant))} of it this tenant's. The rest is kept for requests and smaller tenants. Give the process more memory, or ${cure}`,
    );
  }
}

/** A class, because each tenant has several, and an object with closures and a getter takes ten times the memory. */
class HeldMemory implements Holding {
  bytes = 0;
  readonly #memory: ProcessMemory;
  readonly #owner: MemoryOwner;
  readonly #tenant: string | undefined;

  constructor(memory: ProcessMemory, owner: MemoryOwner, tenant: string | undefined) {
    this.#memory = memory;
    this.#owner = owner;
    this.#tenant = tenant;
  }

  set(bytes: number): void {
    const addedBytes = Math.ceil(bytes) - this.bytes;
    if (addedBytes === 0) return;
    this.bytes += addedBytes;
    this.#memory.enter(this.#owner, this.#tenant, addedBytes);
  }

  trySet(bytes: number): boolean {
    if (bytes > this.bytes && bytes - this.bytes > this.#memory.roomFor(this.#tenant)) return false;
    this.set(bytes);
    return true;
  }
}

function add<Key>(sums: Map<Key, number>, key: Key, bytes: number): void {
  const sum = (sums.get(key) ?? 0) + bytes;
  if (sum > 0) sums.set(key, sum);
  else sums.delete(key);
}
