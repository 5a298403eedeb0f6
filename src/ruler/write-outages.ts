/**
 * Write outages, known from the pushes and rule writes of this process, and from the state of each tenant's ingesters.
 * A group may have no write of its own in one, but must still wait for senders after it.
 */
import { LRUCache } from "lru-cache";
import type { Clock } from "../base/clock.ts";
import type { WriteObserver } from "../write/observed-appender.ts";
import { type SenderWait, senderWaitMs, unseenMs } from "./eval/backlog.ts";
import { isTransient } from "./eval/rule-io.ts";
import type { Presence } from "./store/state-format.ts";
import { OUTAGE_MS } from "./store/state-store.ts";

const TENANTS_MAX = 10_000;
/** If nothing is written after a failure, the outage is taken to end this much later. */
const SILENCE_MS_MAX = 2 * 60_000;
/** Gossip refutes a false suspicion sooner. */
const REFUSAL_MS = 10_000;

/** Of one tenant, or of all. Times are on the monotonic clock. */
class Writes {
  storedMs: number;
  /** No write has succeeded since `firstMs`. */
  failing: { sinceMs: number; readonly firstMs: number; lastMs: number } | undefined;
  /** The last outage after which senders got time to deliver. */
  ended: { readonly sinceMs: number; readonly untilMs: number } | undefined;

  constructor(startMs: number) {
    this.storedMs = startMs;
  }

  fail(nowMs: number, earlierMs: number = OUTAGE_MS): void {
    // It may have begun right after the last write.
    const sinceMs = Math.max(this.storedMs, nowMs - earlierMs);
    this.failing ??= { sinceMs, firstMs: nowMs, lastMs: nowMs };
    this.failing.lastMs = nowMs;
  }

  store(nowMs: number, graceMs: number): void {
    const { failing, ended } = this;
    if (failing !== undefined) {
      const endMs = Math.min(nowMs, failing.lastMs + SILENCE_MS_MAX);
      const untilMs = endMs + Math.floor(senderWaitMs(endMs - failing.sinceMs, graceMs));
      if (ended !== undefined && failing.sinceMs < ended.untilMs) {
        this.ended = { sinceMs: ended.sinceMs, untilMs: Math.max(untilMs, ended.untilMs) };
      } else if (this.isOut(endMs)) this.ended = { sinceMs: failing.sinceMs, untilMs };
    }
    this.failing = undefined;
    this.storedMs = nowMs;
  }

  /** A short failure counts only if senders had not yet recovered from the last outage. */
  isOut(nowMs: number): boolean {
    const sinceMs = this.failing?.sinceMs ?? Infinity;
    return nowMs - sinceMs > OUTAGE_MS || sinceMs < (this.ended?.untilMs ?? -Infinity);
  }
}

export class WriteOutages implements WriteObserver {
  /** The wait after the last outage of all tenants, for the next process. */
  held: Presence["held"];
  readonly #clock: Clock;
  readonly #graceMs: number;
  readonly #startMs: number;
  readonly #tenants = new LRUCache<string, Writes>({ max: TENANTS_MAX });
  /** A ruler without a distributor may see no write of a tenant in an outage, but those of others. */
  readonly #all: Writes;
  /** By tenant, on the monotonic clock. */
  #refusedSinceMs: ReadonlyMap<string, number> = new Map();

  constructor(clock: Clock, forGracePeriodMs: number) {
    this.#clock = clock;
    this.#graceMs = forGracePeriodMs;
    this.#startMs = clock.monotonicMs();
    this.#all = new Writes(this.#startMs);
  }

  /** Call it every second or so with the tenants whose ingesters cannot take a whole push. */
  noteRefused(tenants: readonly string[]): void {
    const [nowMs, before] = [this.#clock.monotonicMs(), this.#refusedSinceMs];
    this.#refusedSinceMs = new Map(tenants.map((one) => [one, before.get(one) ?? nowMs]));
    for (const tenant of tenants) this.#writesOf(tenant).fail(nowMs, REFUSAL_MS);
    for (const tenant of before.keys())
      if (!this.#refusedSinceMs.has(tenant)) this.#writesOf(tenant).store(nowMs, this.#graceMs);
  }

  isRefused(tenant: string): boolean {
    return this.#clock.monotonicMs() - (this.#refusedSinceMs.get(tenant) ?? Infinity) > REFUSAL_MS;
  }

  onStored(tenant: string): void {
    if (this.#refusedSinceMs.has(tenant)) return;
    const nowMs = this.#clock.monotonicMs();
    this.#writesOf(tenant).store(nowMs, this.#graceMs);
    const beforeMs = this.#all.ended?.untilMs;
    this.#all.store(nowMs, this.#graceMs);
    const { ended } = this.#all;
    if (ended === undefined || ended.untilMs === beforeMs) return;
    this.held = { sinceMs: this.#wallMs(ended.sinceMs), untilMs: this.#wallMs(ended.untilMs) };
  }

  onFailed(tenant: string, error: unknown): void {
    if (!isTransient(error)) return;
    const nowMs = this.#clock.monotonicMs();
    const own = this.#writesOf(tenant);
    own.fail(nowMs);
    // A tenant that goes on failing after another has written says nothing about the others.
    if ((own.failing?.firstMs ?? nowMs) >= this.#all.storedMs) this.#all.fail(nowMs);
  }

  /** A rule's write has failed in an outage that it knows to be older, from its reads or its last owner. */
  backdate(tenant: string, sinceMs: number): void {
    const own = this.#tenants.peek(tenant);
    if (own?.failing === undefined) return;
    const startMs = this.#clock.monotonicMs() - (this.#clock.nowMs() - sinceMs) - 1;
    const storedMs = own.storedMs > this.#startMs ? own.storedMs : -Infinity;
    own.failing.sinceMs = Math.min(own.failing.sinceMs, Math.max(storedMs, startMs));
  }

  /** For how long an outage that a group with this interval meets now may have gone unnoticed, beyond what any group allows for. */
  unseenMs(tenant: string, intervalMs: number): number {
    const storedMs = this.#tenants.peek(tenant)?.storedMs ?? this.#startMs;
    const silentMs = storedMs > this.#startMs ? this.#clock.monotonicMs() - storedMs : Infinity;
    return unseenMs(Math.min(intervalMs, silentMs));
  }

  /** Whether the latest writes of all tenants have failed. */
  get isFailing(): boolean {
    return this.#clock.monotonicMs() - (this.#all.failing?.lastMs ?? -Infinity) < SILENCE_MS_MAX;
  }

  /** Whether an outage may still be going on. The tenant's next write shows. */
  isOut(tenant: string): boolean {
    const nowMs = this.#clock.monotonicMs();
    return this.#all.isOut(nowMs) || this.#tenants.peek(tenant)?.isOut(nowMs) === true;
  }

  /**
   * How long the evaluation at `timeMs` waits if it reads these tenants. `reachedMs`: how far the group had come before this
   * ruler ran it. If that is within the outage, this ruler may have been cut off, and the last owner's state counts instead.
   */
  waitOf(tenants: readonly string[], timeMs: number, reachedMs: number): SenderWait {
    const nowMs = this.#clock.monotonicMs();
    let longest: SenderWait = { waitMs: 0 };
    for (const writes of [this.#all, ...tenants.map((tenant) => this.#tenants.peek(tenant))]) {
      if (writes?.ended === undefined) continue;
      const waitMs = writes.ended.untilMs - nowMs;
      const sinceMs = this.#wallMs(writes.ended.sinceMs);
      const applies = timeMs >= sinceMs && reachedMs <= sinceMs + OUTAGE_MS;
      if (applies && waitMs > longest.waitMs) longest = { waitMs, sinceMs };
    }
    return longest;
  }

  /** Just after that time: an outage does not include the write before it. */
  #wallMs(monotonicMs: number): number {
    return this.#clock.nowMs() + Math.floor(monotonicMs - this.#clock.monotonicMs()) + 1;
  }

  #writesOf(tenant: string): Writes {
    const known = this.#tenants.get(tenant);
    if (known !== undefined) return known;
    const writes = new Writes(this.#startMs);
    this.#tenants.set(tenant, writes);
    return writes;
  }
}
