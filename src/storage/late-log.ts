/** Which hours got samples late, and when: by tenant, for as long as this process runs. */
import type { Clock } from "../base/clock.ts";
import type { SampleTimes } from "../kernel/host/accepted-times.ts";
import type { Limits } from "../model/limits.ts";
import { HOUR_MS, type LateSamples, lateHours } from "./late-samples.ts";

/** Of a tenant: three months. Beyond, the hours that changed longest ago are forgotten, and it is said so. */
const HOURS_MAX = 2_000;

/** More than an ingester holds at a time, so only tenant churn reaches it. */
const TENANTS_MAX = 20_000;

/** Clocks of members may differ by this. */
const CLOCK_MARGIN_MS = 60_000;

/** Answers about samples before this may be kept somewhere, so whoever stores one has to note it. */
export function oldBeforeMs({ maxCacheFreshnessMs }: Limits, nowMs: number): number {
  return nowMs - maxCacheFreshnessMs + Math.min(CLOCK_MARGIN_MS, maxCacheFreshnessMs / 2);
}

interface Moment {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

interface Noted {
  knownSince: Moment;
  /** Hours were forgotten. */
  isIncomplete: boolean;
  /** When it changed last, by the start of the hour; in the order of changes. */
  readonly hours: Map<number, Moment>;
}

export class LateLog {
  readonly #clock: Clock;
  /** For tenants without an entry. */
  #knownSince: Moment;
  #isIncomplete = false;
  #latestMs = Number.NEGATIVE_INFINITY;
  readonly #tenants = new Map<string, Noted>();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#knownSince = this.#now();
  }

  /** Never goes back: a sample that arrives after a result was cached must not look earlier than that result, or too new for it. */
  nowMs(): number {
    this.#latestMs = Math.max(this.#latestMs, this.#clock.nowMs());
    return this.#latestMs;
  }

  note(tenant: string, { oldestMs, newestMs }: SampleTimes): void {
    if (this.#tenants.size >= TENANTS_MAX) {
      this.#tenants.clear();
      this.#knownSince = this.#now();
      this.#isIncomplete = true;
    }
    const noted = this.#tenants.get(tenant) ?? {
      knownSince: this.#knownSince,
      isIncomplete: this.#isIncomplete,
      hours: new Map(),
    };
    this.#tenants.set(tenant, noted);
    const now = this.#now();
    const { hours } = noted;
    // Samples of a push are near each other; of one that covers years, only the newest hours are noted, and the rest is not known.
    const firstMs = Math.max(oldestMs, newestMs - HOURS_MAX * HOUR_MS);
    if (firstMs > oldestMs) noted.knownSince = now;
    for (let at = Math.floor(firstMs / HOUR_MS); at * HOUR_MS <= newestMs; at++) {
      hours.delete(at * HOUR_MS);
      hours.set(at * HOUR_MS, now);
    }
    noted.isIncomplete ||= firstMs > oldestMs || hours.size > HOURS_MAX;
    for (const [startMs, changed] of hours) {
      if (hours.size <= HOURS_MAX) break;
      hours.delete(startMs);
      if (this.#timeMs(changed) > this.#timeMs(noted.knownSince)) noted.knownSince = changed;
    }
  }

  of(tenant: string): LateSamples {
    const {
      knownSince = this.#knownSince,
      isIncomplete = this.#isIncomplete,
      hours = [],
    } = this.#tenants.get(tenant) ?? {};
    const changes = new Map([...hours].map(([startMs, at]) => [startMs, this.#timeMs(at)]));
    return {
      knownSinceMs: this.#timeMs(knownSince),
      ...(isIncomplete && { isIncomplete }),
      hours: lateHours(changes),
      nowMs: this.nowMs(),
    };
  }

  #now(): Moment {
    return { wallMs: this.nowMs(), monotonicMs: this.#clock.monotonicMs() };
  }

  /** The clock may have been behind then, and corrected since. */
  #timeMs({ wallMs, monotonicMs }: Moment): number {
    const agoMs = Math.ceil(this.#clock.monotonicMs() - monotonicMs);
    return Math.max(wallMs, this.#clock.nowMs() - agoMs);
  }
}
