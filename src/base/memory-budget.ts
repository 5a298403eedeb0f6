/**
 * Memory that requests may hold together. A request learns its size step by step, so requests that hold some and wait for more
 * could block each other for ever. Therefore they share only half of the budget, and one at a time, the leader, may use the rest.
 * The others wait in a queue per tenant, and tenants take turns to lead. No tenant waits long for a little: it overdraws, or else
 * evicts another (memory-eviction.ts).
 */
import type { Clock } from "./clock.ts";
import { OpError } from "./errors.ts";
import { type Claim, EVICTION_CHECK_MS, largestFirst, victimsFor } from "./memory-eviction.ts";

/** Requests below this size never wait and are not counted. The limits on connections and concurrent queries bound their number. */
export const UNCOUNTED_BYTES = 256 * 1024;
const WAITING_PER_TENANT_MAX = 1000;
/** A socket's buffer takes a smaller response at once. */
const UNCHARGED_BYTES = 8 * 1024;
/** Of the limit: what urgent requests may hold together beyond it, and likewise small tenants. One may take half of that. */
const OVERDRAFT = 1 / 4;
/** Of the limit: what a tenant may hold without leading. */
const TENANT_SHARE = 1 / 4;
const FLAG = "-server.request-memory-budget-bytes";

/** Of this process. A peer's error with the same code is a plain OpError. */
export class MemoryExhausted extends OpError {}

export interface MemoryBudgetOptions {
  /** A function, where the limit follows what lasting owners leave (process-memory.ts). */
  readonly limitBytes: number | (() => number);
  /** What one request may use, less what others hold. By default the limit. */
  readonly aloneBytesMax?: number | (() => number);
  /** Requests never fail, and one larger than the limit runs alone: for bodies, which have limits of their own. */
  readonly admitsOversized?: boolean;
  /** Absent: nobody is evicted for a request that waits. */
  readonly clock?: Clock;
}

export interface MemoryAccount {
  /** V8 puts the getter of an object literal in the old generation, where it would keep the whole request until a major collection. */
  heldBytes(): number;
  /** Undefined: granted. Otherwise see RequestBudget.reserve. */
  reserve(bytes: number): Promise<void> | undefined;
  /** Counts a response that is already allocated. */
  charge(bytes: number): void;
  /** Lets other tenants end the request when they need its memory. `evict` must lead to `close`. */
  onEviction(evict: (reason: OpError) => void): void;
  release(bytes: number): void;
  /** Returns everything; reservations that wait are rejected. */
  close(): void;
}

interface Holder {
  readonly tenant: string;
  readonly signal: AbortSignal | undefined;
  readonly isUrgent: boolean;
  uncountedBytes: number;
  overdraftBytes: number;
  bytes: number;
  sinceMs: number;
  isUnsent: boolean;
  evict: ((reason: OpError) => void) | undefined;
  readonly waits: Wait[];
  /** Set when it is closed or evicted. */
  failure: (() => Error) | undefined;
}

interface Wait {
  readonly bytes: number;
  readonly sinceMs: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class MemoryBudget {
  readonly #limit: number | (() => number);
  readonly #alone: number | (() => number);
  readonly #admitsOversized: boolean;
  #usedBytes = 0;
  readonly #clock: Clock | undefined;
  readonly #overdraftBytes = { urgent: 0, small: 0 };
  readonly #overdraftByTenant = new Map<string, number>();
  /** Those with memory. */
  readonly #evictable = new Set<Holder>();
  #isCheckDue = false;
  readonly #bytesByTenant = new Map<string, number>();
  #leader: Holder | undefined;
  /** In the order of turns; without the leader. */
  readonly #waiting = new Map<string, Set<Holder>>();

  constructor({
    limitBytes,
    aloneBytesMax = limitBytes,
    admitsOversized = false,
    clock,
  }: MemoryBudgetOptions) {
    this.#clock = clock;
    this.#limit = limitBytes;
    this.#alone = admitsOversized ? Infinity : aloneBytesMax;
    this.#admitsOversized = admitsOversized;
  }

  get limitBytes(): number {
    return typeof this.#limit === "number" ? this.#limit : this.#limit();
  }

  get #aloneBytesMax(): number {
    return typeof this.#alone === "number" ? this.#alone : this.#alone();
  }

  get usedBytes(): number {
    return this.#usedBytes + this.#overdraftBytes.urgent + this.#overdraftBytes.small;
  }

  get waitingCount(): number {
    return this.#waiters().length + (this.#leader?.waits.length ? 1 : 0);
  }

  /** `signal` ends the waiting, not the account. `isUrgent`: it uses the overdraft instead of waiting, until it is closed. */
  open(tenant: string, signal?: AbortSignal, isUrgent = false): MemoryAccount {
    const holder: Holder = {
      tenant,
      signal,
      isUrgent,
      uncountedBytes: 0,
      overdraftBytes: 0,
      bytes: 0,
      sinceMs: 0,
      isUnsent: false,
      evict: undefined,
      waits: [],
      failure: undefined,
    };
    return {
      heldBytes: () => holder.bytes,
      reserve: (bytes) => this.#reserve(holder, bytes),
      charge: (bytes) => this.#charge(holder, bytes),
      onEviction: (evict) => {
        holder.evict = evict;
      },
      release: (bytes) => {
        if (holder.bytes === 0) return;
        this.#add(holder, -Math.min(bytes, holder.bytes));
        this.#admit();
      },
      close: () => this.#close(holder),
    };
  }

  /** Responses cannot wait, so beyond what running queries could ever leave, unread ones are dropped. */
  #charge(holder: Holder, bytes: number): void {
    if (holder.failure !== undefined || bytes <= UNCHARGED_BYTES) return;
    holder.isUnsent = true;
    this.#add(holder, bytes);
    const excessBytes = this.#usedBytes - this.#aloneBytesMax - this.limitBytes;
    if (excessBytes <= 0) return;
    const unsent = [...this.#evictable].filter((one) => one.isUnsent && one !== holder);
    for (const victim of largestFirst(unsent, this.#bytesOf, excessBytes)) this.#evict(victim);
  }

  #reserve(holder: Holder, bytes: number): Promise<void> | undefined {
    if (holder.failure !== undefined) return Promise.reject(holder.failure());
    if (holder.uncountedBytes + bytes <= UNCOUNTED_BYTES) {
      holder.uncountedBytes += bytes;
      return undefined;
    }
    const totalBytes = holder.waits.reduce((sum, wait) => sum + wait.bytes, holder.bytes + bytes);
    if (totalBytes > this.#aloneBytesMax) return Promise.reject(tooLarge(this.#aloneBytesMax));
    if (holder.waits.length === 0 && this.#fits(holder, bytes)) {
      this.#add(holder, bytes);
      return undefined;
    }
    if (this.#overdraws(holder, bytes)) return undefined;
    const { signal } = holder;
    if (signal?.aborted === true) return Promise.reject(signal.reason as Error);
    if (holder !== this.#leader) {
      const queue = this.#waiting.get(holder.tenant) ?? new Set();
      if (queue.size >= WAITING_PER_TENANT_MAX && !this.#admitsOversized)
        return Promise.reject(exhausted());
      this.#waiting.set(holder.tenant, queue.add(holder));
    }
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    holder.waits.push({ bytes, sinceMs: this.#clock?.monotonicMs() ?? 0, resolve, reject });
    this.#admit();
    // It has become the leader.
    if (holder.waits.length === 0 && holder.failure === undefined) return undefined;
    this.#evictLater();
    const abort = (): void => this.#fail(holder, () => signal?.reason as Error);
    signal?.addEventListener("abort", abort, { once: true });
    return promise.finally(() => signal?.removeEventListener("abort", abort));
  }

  #overdraws(holder: Holder, bytes: number): boolean {
    const bytesMax = OVERDRAFT * this.limitBytes;
    const ownBytes = holder.isUrgent ? holder.overdraftBytes : this.#bytesOf(holder.tenant);
    const allBytes = this.#overdraftBytes[holder.isUrgent ? "urgent" : "small"];
    if (this.#admitsOversized || allBytes + bytes > bytesMax || ownBytes + bytes > bytesMax / 2)
      return false;
    this.#addOverdraft(holder, bytes);
    return true;
  }

  #addOverdraft(holder: Holder, bytes: number): void {
    this.#overdraftBytes[holder.isUrgent ? "urgent" : "small"] += bytes;
    holder.overdraftBytes += bytes;
    addTo(this.#overdraftByTenant, holder.tenant, bytes);
  }

  readonly #bytesOf = (tenant: string): number =>
    (this.#bytesByTenant.get(tenant) ?? 0) + (this.#overdraftByTenant.get(tenant) ?? 0);

  #evictLater(): void {
    const clock = this.#clock;
    if (clock === undefined || this.#isCheckDue) return;
    this.#isCheckDue = true;
    clock.after(EVICTION_CHECK_MS, () => {
      this.#isCheckDue = false;
      const claims = this.#claims();
      if (claims.length === 0) return;
      this.#evictLater();
      for (const claim of claims) {
        const victims = victimsFor(claim, this.#evictable, this.#bytesOf, clock.monotonicMs());
        for (const victim of victims) this.#evict(victim);
        // What they return may be enough for the others too.
        if (victims.length > 0) return;
      }
    });
  }

  /** Of the leader, and of each tenant's first waiting request. */
  #claims(): Claim[] {
    const shareBytes = TENANT_SHARE * this.limitBytes;
    const firsts = [...this.#waiting.values()].map(([first]) => first);
    return [this.#leader, ...firsts].flatMap((holder) => {
      const wait = holder?.waits[0];
      if (holder === undefined || wait === undefined) return [];
      const { tenant, isUrgent } = holder;
      const totalBytes = this.#bytesOf(tenant) + wait.bytes;
      const isSmall = isUrgent || totalBytes <= shareBytes;
      const outrankedBytes = isSmall ? Math.min(totalBytes, shareBytes) : Infinity;
      return { tenant, sinceMs: wait.sinceMs, wantedBytes: wait.bytes, outrankedBytes };
    });
  }

  #evict(holder: Holder): void {
    this.#evictable.delete(holder);
    this.#fail(holder, exhausted);
    holder.evict?.(exhausted());
  }

  #fits(holder: Holder, bytes: number): boolean {
    const leader = this.#leader;
    if (holder === leader) {
      if (this.#usedBytes + bytes <= this.limitBytes) return true;
      if (!this.#admitsOversized) return this.#usedBytes + bytes <= this.#aloneBytesMax;
      return this.#usedBytes === holder.bytes + this.#stuckBytes();
    }
    // What the leader waits for is not given to others, or it could starve.
    const claimedBytes = Math.min(leader?.waits[0]?.bytes ?? 0, this.limitBytes);
    if (this.#usedBytes + claimedBytes + bytes > this.limitBytes) return false;
    const sharedBytes = this.#usedBytes - (leader?.bytes ?? 0);
    const ofLeader = leader?.tenant === holder.tenant ? leader.bytes : 0;
    const ownBytes = (this.#bytesByTenant.get(holder.tenant) ?? 0) - ofLeader;
    const { limitBytes } = this;
    return sharedBytes + bytes <= limitBytes / 2 && ownBytes + bytes <= limitBytes * TENANT_SHARE;
  }

  #admit(): void {
    this.#leader ??= this.#nextLeader();
    const leader = this.#leader;
    if (leader === undefined) return;
    this.#grant(leader);
    this.#evictFor(leader);
    for (const holder of this.#waiters()) {
      this.#grant(holder);
      if (holder.waits.length === 0) this.#dequeue(holder);
    }
  }

  #nextLeader(): Holder | undefined {
    for (const [tenant, queue] of this.#waiting) {
      for (const holder of queue) {
        queue.delete(holder);
        this.#waiting.delete(tenant);
        if (queue.size > 0) this.#waiting.set(tenant, queue);
        return holder;
      }
    }
    return undefined;
  }

  #grant(holder: Holder): void {
    for (let [wait] = holder.waits; wait && this.#fits(holder, wait.bytes); [wait] = holder.waits) {
      holder.waits.shift();
      this.#add(holder, wait.bytes);
      wait.resolve();
    }
  }

  /** Waiting requests return nothing by themselves: if the leader needs what they hold, they fail. */
  #evictFor(leader: Holder): void {
    const [wait] = leader.waits;
    if (wait === undefined) return;
    const aloneBytesMax = this.#aloneBytesMax;
    // The limit has shrunk since it asked.
    if (leader.bytes + wait.bytes > aloneBytesMax) {
      this.#fail(leader, () => tooLarge(aloneBytesMax));
      return;
    }
    let excessBytes = leader.bytes + wait.bytes + this.#stuckBytes() - aloneBytesMax;
    for (const holder of this.#waiters().sort((a, b) => b.bytes - a.bytes)) {
      if (excessBytes <= 0) return;
      excessBytes -= holder.bytes;
      this.#fail(holder, exhausted);
    }
  }

  #stuckBytes(): number {
    return this.#waiters().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  #waiters(): Holder[] {
    return [...this.#waiting.values()].flatMap((queue) => [...queue]);
  }

  #add(holder: Holder, bytes: number): void {
    if (holder.bytes === 0 && holder.evict !== undefined) {
      holder.sinceMs = this.#clock?.monotonicMs() ?? 0;
      this.#evictable.add(holder);
    }
    holder.bytes += bytes;
    if (holder.bytes === 0) this.#evictable.delete(holder);
    this.#usedBytes += bytes;
    addTo(this.#bytesByTenant, holder.tenant, bytes);
  }

  #dequeue(holder: Holder): void {
    const queue = this.#waiting.get(holder.tenant);
    if (queue?.delete(holder) === true && queue.size === 0) this.#waiting.delete(holder.tenant);
  }

  #fail(holder: Holder, failure: () => Error): void {
    holder.failure = failure;
    this.#dequeue(holder);
    for (const wait of holder.waits.splice(0)) wait.reject(failure());
  }

  #close(holder: Holder): void {
    this.#fail(holder, ended);
    if (holder.overdraftBytes > 0) this.#addOverdraft(holder, -holder.overdraftBytes);
    if (holder.bytes === 0 && holder !== this.#leader) return;
    this.#add(holder, -holder.bytes);
    if (holder === this.#leader) this.#leader = undefined;
    this.#admit();
  }
}

function addTo(sums: Map<string, number>, tenant: string, bytes: number): void {
  const sum = (sums.get(tenant) ?? 0) + bytes;
  if (sum > 0) sums.set(tenant, sum);
  else sums.delete(tenant);
}

function ended(): OpError {
  return new OpError("canceled", "the request has ended");
}

function tooLarge(limitBytes: number): OpError {
  return new OpError(
    "max-query-memory",
    `the query needs more than the ${limitBytes} bytes of memory that this process allows one query: narrow its matchers or its time range, raise its step, give the process more memory, or raise ${FLAG}`,
    { limit: limitBytes },
  );
}

function exhausted(): OpError {
  return new MemoryExhausted(
    "memory-exhausted",
    `other requests are using the memory budget of this process: retry, send fewer large requests at a time, or raise ${FLAG}`,
  );
}
