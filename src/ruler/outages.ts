/**
 * After ingesters were away, senders hold samples that rules would miss, so groups wait for them.
 * Outages are known from this process' writes, from the ring, from its own downtime, and from the distributors.
 */
import { LRUCache } from "lru-cache";
import { maxOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import type { WriteObserver } from "../write/observed-appender.ts";
import { isTransient } from "./eval/rule-io.ts";

export interface OutageOptions {
  readonly forGracePeriodMs: number;
  readonly forOutageToleranceMs: number;
}

/** A period on the monotonic clock. */
interface Span {
  sinceMs: number;
  lastMs: number;
}

interface TenantWrites {
  storedMs: number;
  /** The current run of failures without a success between them. */
  failing?: Span | undefined;
  /** The last such run that was long enough to count as an outage. */
  outage?: Span;
}

const TENANTS_MAX = 10_000;
/** The shortest outage. The default query offset covers shorter failures, and gossip refutes a false suspicion sooner. */
const OUTAGE_MS = 10_000;
/** Prometheus retries a push at least this often. */
const RETRY_MS = 5_000;
/** Writes count as failing for this long after the last failure. */
export const FAILING_MS: number = 2 * RETRY_MS;
/** Senders are assumed to deliver a backlog this many times as fast as it grew. */
const SENDER_SPEED = 4;
/** Failures that are further apart than this belong to separate outages. */
const SILENCE_MS = 60_000;
/** If another ruler has run a group this far into an outage, the outage was only this ruler's. */
export const OWN_OUTAGE_MS = 45_000;

export class Outages implements WriteObserver {
  readonly #clock: Clock;
  readonly #options: OutageOptions;
  readonly #tenants = new LRUCache<string, TenantWrites>({ max: TENANTS_MAX });
  #refused: ReadonlySet<string> = new Set();
  #absence: Span | undefined;

  constructor(clock: Clock, options: OutageOptions) {
    this.#clock = clock;
    this.#options = options;
  }

  notePause(lengthMs: number): void {
    if (lengthMs >= OUTAGE_MS) this.noteAbsence(lengthMs);
  }

  /** Records that this process was down or paused until `agoMs` ago. Ingesters may have been down too. */
  noteAbsence(lengthMs: number, agoMs = 0): void {
    const lastMs = this.#clock.monotonicMs() - agoMs;
    this.#absence = this.#joined(this.#absence, { sinceMs: lastMs - lengthMs, lastMs });
  }

  /** Returns how long this process had been down or paused at that time, or at most 0 if it was running. */
  absentForMs(timeMs: number, takenAtMs: number): number {
    if (!this.#isShared(this.#absence, takenAtMs)) return 0;
    const atMs = this.#clock.monotonicMs() - (this.#clock.nowMs() - timeMs);
    return this.#absence === undefined || atMs > this.#absence.lastMs
      ? 0
      : atMs - this.#absence.sinceMs;
  }

  /** Call about every second with the tenants that lack a write quorum. A small push of theirs may still succeed. */
  noteRefused(tenants: readonly string[]): void {
    const before = this.#refused;
    this.#refused = new Set(tenants);
    for (const tenant of tenants) this.noteFailure(tenant);
    for (const tenant of before) this.onStored(tenant);
  }

  /** Records a storage failure that may have begun `agoMs` ago, but not before the last successful write. */
  noteFailure(tenant: string, agoMs = 0): void {
    const nowMs = this.#clock.monotonicMs();
    const writes = this.#writesOf(tenant);
    const { failing } = writes;
    const sinceMs = Math.max(writes.storedMs, nowMs - agoMs);
    const goesOn = failing !== undefined && nowMs - failing.lastMs <= SILENCE_MS;
    writes.failing = {
      sinceMs: Math.min(sinceMs, goesOn ? failing.sinceMs : nowMs),
      lastMs: nowMs,
    };
    // A process that starts in an outage knows its beginning only as a downtime.
    const span = this.#joined(this.#absence, writes.failing);
    if (nowMs - span.sinceMs >= OUTAGE_MS) writes.outage = this.#joined(writes.outage, span);
  }

  /** Records an outage of the tenant's writes that ended `agoMs` ago. */
  noteOutage(tenant: string, lengthMs: number, agoMs: number): void {
    if (lengthMs < OUTAGE_MS) return;
    const [writes, lastMs] = [this.#writesOf(tenant), this.#clock.monotonicMs() - agoMs];
    writes.outage = this.#joined(writes.outage, { sinceMs: lastMs - lengthMs, lastMs });
  }

  /** If writes of one of these tenants fail now, returns when they last did, on the monotonic clock. */
  failedAtMs(tenants: readonly string[]): number | undefined {
    const lastMs = maxOf(
      tenants.map((one) => this.#tenants.peek(one)?.failing?.lastMs ?? -Infinity),
    );
    return this.#clock.monotonicMs() - lastMs <= FAILING_MS ? lastMs : undefined;
  }

  /** Reports whether the ring shows that the tenant lacks a write quorum. */
  isRefused(tenant: string): boolean {
    return this.#refused.has(tenant);
  }

  onFailed(tenant: string, error: unknown): void {
    if (isTransient(error)) this.noteFailure(tenant);
  }

  onStored(tenant: string): void {
    if (this.#refused.has(tenant)) return;
    const writes = this.#writesOf(tenant);
    writes.storedMs = this.#clock.monotonicMs();
    writes.failing = undefined;
  }

  /**
   * Returns how much longer a group that uses these tenants must wait for senders. A negative result tells how long ago the wait
   * ended. `takenAtMs` is the cursor with which this ruler got the group.
   */
  waitMs(tenants: readonly string[], takenAtMs: number): number {
    const nowMs = this.#clock.monotonicMs();
    let untilMs = -Infinity;
    const add = (span: Span | undefined): void => {
      if (span !== undefined) untilMs = Math.max(untilMs, this.#untilMs(span));
    };
    if (this.#isShared(this.#absence, takenAtMs)) add(this.#absence);
    for (const tenant of tenants) {
      const { failing, outage } = this.#tenants.peek(tenant) ?? {};
      // One source tenant must not stop a federated group for ever.
      if (failing && nowMs - failing.sinceMs > this.#options.forOutageToleranceMs) continue;
      if (failing !== undefined || this.#isShared(outage, takenAtMs)) add(outage);
    }
    return untilMs - nowMs;
  }

  #isShared(span: Span | undefined, takenAtMs: number): boolean {
    const takenMs = this.#clock.monotonicMs() - (this.#clock.nowMs() - takenAtMs);
    return span !== undefined && takenMs <= span.sinceMs + OWN_OUTAGE_MS;
  }

  #untilMs({ sinceMs, lastMs }: Span): number {
    return (
      lastMs +
      Math.min(this.#options.forGracePeriodMs, RETRY_MS + (lastMs - sinceMs) / SENDER_SPEED)
    );
  }

  /** Joins two outages if senders had not recovered from the first, because they then hold the samples of both. */
  #joined(before: Span | undefined, next: Span): Span {
    if (before === undefined || next.sinceMs > this.#untilMs(before)) return next;
    // Subtract what they delivered in between, or repeated short outages would stop rules for ever.
    const deliveredMs = (1 + SENDER_SPEED) * Math.max(0, next.sinceMs - before.lastMs);
    return {
      sinceMs: Math.min(before.sinceMs + deliveredMs, next.sinceMs),
      lastMs: Math.max(before.lastMs, next.lastMs),
    };
  }

  #writesOf(tenant: string): TenantWrites {
    const known = this.#tenants.get(tenant);
    if (known !== undefined) return known;
    const writes = { storedMs: -Infinity };
    this.#tenants.set(tenant, writes);
    return writes;
  }
}
