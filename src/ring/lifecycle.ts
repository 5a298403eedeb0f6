/**
 * The ring entry of one instance, from joining to leaving: a pure state machine. The driver (replication/ring-member.ts)
 * passes in the ring and the time, and publishes the result.
 *
 *     enter ──► PENDING ──tokens──► JOINING ──ready, ring observed──► ACTIVE ──leave──► LEAVING ──finalHeartbeat──► gone
 *                                      ▲                                                   │
 *                                      └───────────────── enter (restart) ─────────────────┘
 *
 * A restarted instance takes its tokens back: from the ring, or from its file if the ring has forgotten it. A new one plans its
 * tokens from what it sees, waits for the observe period, and plans again: if that changes them, because others joined at the
 * same time, it observes once more. One that has held data never moves; it only replaces tokens that it lost to another.
 *
 * An ingester that others do not know yet stays JOINING until it is admitted (replication/admission.ts).
 *
 * An ACTIVE instance that finds itself forgotten registers again with its next step, and an ingester is admitted again.
 */
import { assert, must } from "../base/assert.ts";
import { type RingDescriptor, tombstone } from "./descriptor.ts";
import { type Instance, isMember } from "./instance.ts";
import { lostTokens, planTokens, resolveTokens, type TokenPlanOptions } from "./token-plan.ts";

export interface LifecycleOptions {
  readonly id: string;
  readonly zone: string;
  readonly metadata: Readonly<Record<string, string>>;
  readonly heartbeatPeriodMs: number;
  /** How long a new instance observes the ring before it commits to its planned tokens. */
  readonly observePeriodMs: number;
  /** After so many observations it commits anyway, and token conflicts are resolved one by one. */
  readonly observationsMax: number;
  readonly tokens: TokenPlanOptions;
}

/** What a JOINING instance is cleared for: nothing, serving queries, or becoming ACTIVE. */
export type Clearance = "none" | "reads" | "writes";

type Metadata = Instance["metadata"];

/** The entry with which an instance enters the ring (replication/identity.ts). */
export interface Entry {
  readonly instance: Instance;
  /** The instance whose tokens it takes over. */
  readonly replacedId?: string | undefined;
  /** How the metadata changes when it needs admission and when it has it; absent if it never does. */
  readonly admission?:
    | Readonly<Record<"requested" | "granted", (own: Metadata) => Metadata>>
    | undefined;
}

interface Departure {
  /** It will not come back, and leaves a tombstone with this metadata. */
  readonly unregister: boolean;
  readonly metadata?: Metadata;
  /** It holds no tenant. */
  readonly isEmpty?: boolean;
}

export class Lifecycle {
  readonly #options: LifecycleOptions;
  #own: Instance | undefined;
  /** By our clock; the stamp may be ahead of it, when others' clocks are. */
  #publishedAtMs = 0;
  #isReady = false;
  #isLeaving = false;
  #admission: Entry["admission"];
  /** Until when the ring is observed; undefined for an instance that keeps its tokens. */
  #observedAtMs: number | undefined;
  #observations = 0;

  constructor(options: LifecycleOptions) {
    assert(options.id !== "", "an instance of a ring has an id");
    this.#options = options;
  }

  /** As it was last published; undefined before `enter`. */
  get instance(): Instance | undefined {
    return this.#own;
  }

  get isActive(): boolean {
    return this.#own?.state === "ACTIVE";
  }

  /** Only its admission keeps it from becoming ACTIVE. */
  get isPrepared(): boolean {
    return this.#isReady && this.#observedAtMs === undefined && this.#own?.state === "JOINING";
  }

  /** The latest time at which `step` must be called. */
  get nextDueMs(): number {
    const heartbeatMs = this.#publishedAtMs + this.#options.heartbeatPeriodMs;
    const isWaiting = this.#isReady && this.#observedAtMs !== undefined && !this.#isLeaving;
    return isWaiting ? Math.min(heartbeatMs, this.#observedAtMs ?? heartbeatMs) : heartbeatMs;
  }

  /** Returns what to publish. */
  enter(
    ring: RingDescriptor,
    nowMs: number,
    { instance: own, replacedId, admission }: Entry,
  ): Instance {
    const { tokens, heartbeatMs: stamp } = own;
    this.#own = own;
    this.#admission = admission;
    this.#publishedAtMs = nowMs;
    const others = new Map([...ring].filter(([id]) => id !== replacedId));
    const resolved = resolveTokens(others, own, this.#options.tokens);
    if (tokens.length > 0 && resolved !== tokens) this.#take(resolved, stamp);
    if (tokens.length === 0) this.#observedAtMs = nowMs + this.#options.observePeriodMs;
    return this.#entered;
  }

  /** The component is running, so the instance may become ACTIVE. */
  ready(): void {
    this.#isReady = true;
  }

  /** Call it on each ring change and at `nextDueMs`. Returns what to publish, if anything. */
  step(ring: RingDescriptor, nowMs: number, clearance: Clearance = "writes"): Instance | undefined {
    const before = this.#entered;
    if (!this.#isLeaving) {
      this.#returnIfForgotten(ring, nowMs);
      const isBack = this.#own !== before;
      this.#lookAtTokens(ring, nowMs);
      // The clearance dates from before it was known to be forgotten.
      this.#becomeActive(nowMs, isBack ? "none" : clearance);
    }
    if (this.#own !== before) return this.#own;
    if (nowMs < this.#publishedAtMs + this.#options.heartbeatPeriodMs) return undefined;
    return this.#change({}, nowMs);
  }

  /** Stops accepting writes, and still serves reads. */
  leave(nowMs: number): Instance {
    this.#isLeaving = true;
    return this.#change({ state: "LEAVING" }, nowMs);
  }

  /** It serves no more. */
  finalHeartbeat(nowMs: number, { unregister, metadata: final, isEmpty }: Departure): Instance {
    this.#isLeaving = true;
    const metadata = final ?? this.#entered.metadata;
    if (!unregister) return this.#change({ state: "LEAVING", serving: false, metadata }, nowMs);
    this.#own = { ...tombstone(this.#entered, nowMs, isEmpty), metadata };
    return this.#own;
  }

  /** Read-only: accepts no new writes, serves reads. */
  setReadOnly(readOnly: boolean, nowMs: number): Instance {
    const own = this.#entered;
    if (own.readOnly === readOnly) return own;
    return this.#change({ readOnly, readOnlyUpdatedAtMs: nowMs }, nowMs);
  }

  update(changes: Partial<Pick<Instance, "metadata" | "lostDataAtMs">>, nowMs: number): Instance {
    return this.#change(changes, nowMs);
  }

  get #entered(): Instance {
    return must(this.#own, "an instance enters the ring first");
  }

  #change(changes: Partial<Instance>, nowMs: number): Instance {
    const own = this.#entered;
    this.#own = { ...own, ...changes, heartbeatMs: Math.max(nowMs, own.heartbeatMs + 1) };
    this.#publishedAtMs = nowMs;
    return this.#own;
  }

  #take(tokens: Uint32Array, nowMs: number): void {
    const { tokensUpdatedAtMs } = this.#entered;
    this.#change({ tokens, tokensUpdatedAtMs: Math.max(nowMs, tokensUpdatedAtMs + 1) }, nowMs);
  }

  #returnIfForgotten(ring: RingDescriptor, nowMs: number): void {
    const seen = ring.get(this.#options.id);
    const own = this.#entered;
    if (seen === undefined || isMember(seen) || seen.heartbeatMs < own.heartbeatMs) return;
    const stamp = Math.max(nowMs, seen.heartbeatMs + 1, seen.tokensUpdatedAtMs + 1);
    // Shard look-back treats this like the end of read-only mode: the instance was in no shard until now.
    const changes = { heartbeatMs: stamp, tokensUpdatedAtMs: stamp, readOnlyUpdatedAtMs: nowMs };
    this.#own = { ...own, ...changes };
    this.#publishedAtMs = nowMs;
    if (this.#admission === undefined || own.state !== "ACTIVE") return;
    const metadata = this.#admission.requested(own.metadata);
    this.#own = { ...this.#own, state: "JOINING", metadata };
  }

  #lookAtTokens(ring: RingDescriptor, nowMs: number): void {
    const own = this.#entered;
    if (this.#observedAtMs === undefined) {
      const isDisputed = own.tokens.length > 0 && lostTokens(ring, own).size > 0;
      if (isDisputed) this.#take(resolveTokens(ring, own, this.#options.tokens), nowMs);
      return;
    }
    if (own.state === "PENDING") this.#plan(ring, nowMs);
    if (!this.#isReady || nowMs < this.#observedAtMs) return;
    this.#observations++;
    const isChanged = this.#plan(ring, nowMs);
    const isLast = this.#observations >= this.#options.observationsMax;
    this.#observedAtMs = isChanged && !isLast ? nowMs + this.#options.observePeriodMs : undefined;
  }

  /** Returns whether the tokens changed. */
  #plan(ring: RingDescriptor, nowMs: number): boolean {
    const own = this.#entered;
    const tokens = planTokens(ring, own, this.#options.tokens, nowMs);
    if (isSame(tokens, own.tokens)) return false;
    this.#take(tokens, nowMs);
    if (own.state === "PENDING") this.#change({ state: "JOINING" }, nowMs);
    return true;
  }

  #becomeActive(nowMs: number, clearance: Clearance): void {
    const { hasData, registeredAtMs, serving, metadata } = this.#entered;
    if (!this.isPrepared || clearance === "none" || (clearance === "reads" && serving)) return;
    // Shard look-back uses the time at which an instance began to accept writes.
    const sinceMs = hasData ? registeredAtMs : Math.max(nowMs, registeredAtMs);
    const firstDataAtMs = this.#entered.firstDataAtMs || sinceMs;
    const epoch = { registeredAtMs: sinceMs, firstDataAtMs, hasData: true };
    this.#change({ ...epoch, serving: true }, nowMs);
    if (clearance === "reads") return;
    const admitted = this.#admission?.granted(metadata) ?? metadata;
    this.#own = { ...this.#entered, state: "ACTIVE", metadata: admitted };
  }
}

function isSame(left: Uint32Array, right: Uint32Array): boolean {
  return left.length === right.length && left.every((token, index) => token === right[index]);
}
