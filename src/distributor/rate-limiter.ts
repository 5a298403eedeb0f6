import type { Limits } from "../model/limits.ts";

/** Without a burst no request would ever pass, so the default is one second's worth. */
export function requestBurst({ requestBurstSize, requestRate }: Limits): number {
  return requestBurstSize || Math.ceil(requestRate);
}

/** Well above the batches of senders. */
const INGESTION_BURST_MIN = 200_000;

/** In samples, for one of `users` distributors. Infinity if the tenant has no limit. */
export function ingestionBurst(limits: Limits, users: number): number {
  const { ingestionRate, ingestionBurstSize, ingestionBurstFactor } = limits;
  if (ingestionRate < 0) return ingestionBurstSize < 0 ? Infinity : ingestionBurstSize;
  if (ingestionBurstFactor >= 1) return (ingestionBurstFactor * ingestionRate) / users;
  return ingestionBurstSize < 0 ? Math.max(INGESTION_BURST_MIN, ingestionRate) : ingestionBurstSize;
}

/**
 * Token bucket: `ratePerSecond` tokens flow in, at most `burst` are held. It is full at the start. Rate and burst
 * come with every call, because limits change while the process runs; a lower burst takes effect at once.
 */
export class RateLimiter {
  #tokens = Number.POSITIVE_INFINITY;
  #updatedMs: number;

  /** Times are monotonic milliseconds. */
  constructor(nowMs: number) {
    this.#updatedMs = nowMs;
  }

  /** Takes all of `count`, or nothing. A count above the burst never fits. The bucket holds `catchUpMs` of the rate on top of the burst. */
  tryTake(
    count: number,
    rate: { ratePerSecond: number; burst: number },
    nowMs: number,
    catchUpMs = 0,
  ): boolean {
    const elapsedMs = Math.max(0, nowMs - this.#updatedMs);
    this.#updatedMs = nowMs;
    const capacity = rate.burst + (catchUpMs / 1000) * rate.ratePerSecond;
    this.#tokens = Math.min(capacity, this.#tokens + (elapsedMs / 1000) * rate.ratePerSecond);
    if (count > Math.min(this.#tokens, rate.burst)) return false;
    this.#tokens -= count;
    return true;
  }
}

/** A tick that is later than this means that the process did not run. */
const LATE_MS = 250;
const CATCH_UP_MAX_MS = 60_000;

/**
 * Requests that were sent evenly while this process was paused arrive as one burst, which is not the sender's doing. A pause shows
 * as a late tick, and enlarges the buckets by its length; that wears off in the same time. Tokens still flow at the tenant's rate.
 */
export class CatchUp {
  readonly #tickMs: number;
  /** Undefined before the first tick. */
  #runningAtMs: number | undefined;
  #untilMs = 0;

  constructor(tickMs: number) {
    this.#tickMs = tickMs;
  }

  tick(nowMs: number): void {
    this.leftMs(nowMs);
    this.#runningAtMs = nowMs;
  }

  /** Requests may be read before the late tick runs, so this detects pauses too. */
  leftMs(nowMs: number): number {
    const sinceMs = this.#runningAtMs ?? nowMs;
    if (nowMs - sinceMs > this.#tickMs + LATE_MS) {
      const owedMs = Math.max(0, this.#untilMs - sinceMs) + nowMs - sinceMs;
      this.#untilMs = nowMs + Math.min(owedMs, CATCH_UP_MAX_MS);
      this.#runningAtMs = nowMs;
    }
    return Math.max(0, this.#untilMs - nowMs);
  }
}
