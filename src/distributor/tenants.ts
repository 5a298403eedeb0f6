import type { Limits } from "../model/limits.ts";
import { newTenantCounts, type TenantCounts } from "./metrics.ts";
import { RateLimiter } from "./rate-limiter.ts";
import { SenderClock } from "./sender-clock.ts";

/** What the distributor keeps of a tenant that sends. */
export interface TenantState {
  /** Under which its last push was decoded. */
  limits?: Limits;
  readonly requestLimiter: RateLimiter;
  readonly ingestionLimiter: RateLimiter;
  readonly counts: TenantCounts;
  readonly senderClock: SenderClock;
  /** The kernel is running out of room for HA pairs: it should begin anew with those of today. */
  hasTooManyPairs: boolean;
  lastSeenMs: number;
}

/** Of tenants of which no sample was stored: a rejected push may have any name. */
export const UNSTORED_TENANTS_MAX = 1000;

/** Tenants by name. Those that fall silent are dropped, so that the map and the metrics stay as small as the present. */
export class Tenants {
  readonly #byName = new Map<string, TenantState>();
  /** The oldest first. */
  readonly #unstored = new Set<string>();
  readonly #onDrop: (name: string) => void;

  constructor(onDrop: (name: string) => void) {
    this.#onDrop = onDrop;
  }

  get all(): ReadonlyMap<string, TenantState> {
    return this.#byName;
  }

  /** `nowMs` is monotonic. */
  touch(name: string, nowMs: number): TenantState {
    let state = this.#byName.get(name);
    if (state === undefined) {
      state = {
        requestLimiter: new RateLimiter(nowMs),
        ingestionLimiter: new RateLimiter(nowMs),
        counts: newTenantCounts(),
        senderClock: new SenderClock(),
        hasTooManyPairs: false,
        lastSeenMs: nowMs,
      };
      this.#byName.set(name, state);
      const [oldest = name] = this.#unstored.add(name);
      if (this.#unstored.size > UNSTORED_TENANTS_MAX) this.#drop(oldest);
    }
    state.lastSeenMs = nowMs;
    return state;
  }

  noteStored(name: string): void {
    this.#unstored.delete(name);
  }

  /** Drops those that were silent for longer than `idleMs`. */
  dropIdle(nowMs: number, idleMs: number): void {
    for (const [name, { lastSeenMs }] of this.#byName) {
      if (nowMs - lastSeenMs > idleMs) this.#drop(name);
    }
  }

  #drop(name: string): void {
    this.#byName.delete(name);
    this.#unstored.delete(name);
    this.#onDrop(name);
  }
}
