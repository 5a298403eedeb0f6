/** Moving average of ingester latency. It decays, so a slow ingester is eventually tried again. */

import type { Clock } from "../base/clock.ts";
import { sparseLru } from "../base/sparse-lru.ts";

/** Weight of the newest observation. */
const WEIGHT = 0.2;
const HALF_LIFE_MS = 60_000;
/** Far more than a ring has; departed instances are evicted. */
const INSTANCES_MAX = 10_000;

interface Estimate {
  readonly averageMs: number;
  readonly atMs: number;
}

export class LatencyTracker {
  readonly #clock: Clock;
  readonly #estimates = sparseLru<Estimate>(INSTANCES_MAX);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** 0 for an unknown instance, so it gets tried. */
  expectedMs(instanceId: string): number {
    const estimate = this.#estimates.get(instanceId);
    if (estimate === undefined) return 0;
    const ageMs = this.#clock.monotonicMs() - estimate.atMs;
    return estimate.averageMs * 2 ** (-ageMs / HALF_LIFE_MS);
  }

  observe(instanceId: string, tookMs: number): void {
    const before = this.#estimates.get(instanceId);
    const expectedMs = before === undefined ? tookMs : this.expectedMs(instanceId);
    this.#set(instanceId, expectedMs + WEIGHT * (tookMs - expectedMs));
  }

  /** Records a lower bound, for a failed or abandoned request. */
  tookAtLeast(instanceId: string, ms: number): void {
    this.#set(instanceId, Math.max(ms, this.expectedMs(instanceId)));
  }

  #set(instanceId: string, averageMs: number): void {
    this.#estimates.set(instanceId, { averageMs, atMs: this.#clock.monotonicMs() });
  }
}
