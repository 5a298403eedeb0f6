/** Retention and delays are measured by the wall clock, so it is checked against the monotonic clock and against the bucket's. */
import type { Clock } from "../../base/clock.ts";
import { formatDuration } from "../../base/duration.ts";
import { errorMessage } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { readBucketTimeMs } from "../../blocks/bucket-time.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { CompactorOptions } from "../options.ts";
import { ClockGaps, type Gap } from "./clock-gaps.ts";

export const CLOCK_TOLERANCE_MS = 3_600_000;
/** A clock that stays where it jumped to is believed after this long. */
const STEADY_MS = 3_600_000;
const PROBE_PERIOD_MS = 60_000;

export interface Times {
  /** The wall clock, or the bucket's if that is far behind it. */
  readonly nowMs: number;
  /** To compare with modification times. Absent: it is unknown, or disagrees with the wall clock. */
  readonly bucketNowMs?: number;
  readonly uptimeMs: number;
  /** Of the bucket's clock: a delay counts from `afterGaps` of its start. */
  readonly gaps?: readonly Gap[];
  /** Why nothing may expire or be deleted now. */
  readonly pauseReason?: string;
}

/** A clock's time at monotonic time 0, and the monotonic time at which that was found. */
interface Offset {
  readonly offsetMs: number;
  readonly atMs: number;
}

interface Probe extends Offset {
  readonly wallOffsetMs: number;
  readonly gaps: readonly Gap[];
}

interface ClockCheckDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class ClockCheck {
  readonly #gaps: ClockGaps;
  readonly #bucket: Bucket;
  readonly #clock: Clock;
  readonly #startedAtMs: number;
  #believedOffsetMs: number;
  #jump: Offset | undefined;
  #probe: Probe | undefined;

  constructor(options: Pick<CompactorOptions, "sharesBucketClock">, deps: ClockCheckDependencies) {
    const { bucket, clock } = deps;
    this.#gaps = new ClockGaps(options.sharesBucketClock, deps);
    this.#bucket = bucket;
    this.#clock = clock;
    this.#startedAtMs = clock.monotonicMs();
    this.#believedOffsetMs = this.#wallOffsetMs();
  }

  /** Rejects only with the signal's reason. */
  async read(signal: AbortSignal): Promise<Times> {
    const probe = await this.#probeBucket(signal).catch((error: unknown) => {
      signal.throwIfAborted();
      return `the bucket's clock cannot be read: ${errorMessage(error)}`;
    });
    const nowMs = this.#clock.nowMs();
    const monotonicMs = this.#clock.monotonicMs();
    const uptimeMs = monotonicMs - this.#startedAtMs;
    const jump = this.#jumpOf({ offsetMs: nowMs - monotonicMs, atMs: monotonicMs });
    if (typeof probe === "string") return { nowMs, uptimeMs, pauseReason: probe };
    const bucketNowMs = Math.floor(probe.offsetMs + monotonicMs);
    if (isNear(nowMs, bucketNowMs))
      return { nowMs, bucketNowMs, uptimeMs, gaps: probe.gaps, ...(jump && { pauseReason: jump }) };
    const side = nowMs > bucketNowMs ? "ahead of" : "behind";
    const pauseReason = `the clock of this compactor is ${distance(nowMs, bucketNowMs)} ${side} the bucket's`;
    return { nowMs: Math.min(nowMs, bucketNowMs), uptimeMs, gaps: probe.gaps, pauseReason };
  }

  #jumpOf(now: Offset): string | undefined {
    if (this.#jump === undefined || !isNear(this.#jump.offsetMs, now.offsetMs)) this.#jump = now;
    if (!isNear(this.#believedOffsetMs, now.offsetMs) && now.atMs - this.#jump.atMs < STEADY_MS) {
      return `the clock of this compactor jumped by ${distance(now.offsetMs, this.#believedOffsetMs)} within the last hour`;
    }
    this.#believedOffsetMs = now.offsetMs;
    this.#jump = undefined;
    return undefined;
  }

  async #probeBucket(signal: AbortSignal): Promise<Probe> {
    const known = this.#probe;
    const wallOffsetMs = this.#wallOffsetMs();
    // A bucket in a directory shares our clock, and jumps with it.
    const isValid =
      known !== undefined &&
      this.#clock.monotonicMs() - known.atMs < PROBE_PERIOD_MS &&
      isNear(known.wallOffsetMs, wallOffsetMs);
    if (isValid) return known;
    const timeMs = await readBucketTimeMs(this.#bucket, signal);
    const atMs = this.#clock.monotonicMs();
    const gaps = await this.#gaps.note(Math.floor(timeMs), atMs, signal);
    this.#probe = { offsetMs: timeMs - atMs, atMs, wallOffsetMs, gaps };
    return this.#probe;
  }

  #wallOffsetMs(): number {
    return this.#clock.nowMs() - this.#clock.monotonicMs();
  }
}

function isNear(leftMs: number, rightMs: number): boolean {
  return Math.abs(leftMs - rightMs) <= CLOCK_TOLERANCE_MS;
}

function distance(leftMs: number, rightMs: number): string {
  return formatDuration(Math.round(Math.abs(leftMs - rightMs) / 60_000) * 60_000);
}
