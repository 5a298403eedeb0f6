import type { Clock } from "./clock.ts";

/** More than NTP corrects between two readings. */
const JUMP_MS = 60_000;

/** The wall clock for expiring data: a jump ahead counts only once it has lasted for `doubtMs`. */
export class SteadyClock {
  readonly #clock: Clock;
  readonly #doubtMs: number;
  /** Wall clock minus monotonic clock, as believed. */
  #offsetMs: number;
  #jump: { readonly atMs: number; readonly offsetMs: number } | undefined;

  constructor(clock: Clock, doubtMs: number) {
    this.#clock = clock;
    this.#doubtMs = doubtMs;
    this.#offsetMs = clock.nowMs() - clock.monotonicMs();
  }

  nowMs(): number {
    const [nowMs, atMs] = [this.#clock.nowMs(), this.#clock.monotonicMs()];
    const offsetMs = nowMs - atMs;
    if (offsetMs - this.#offsetMs > JUMP_MS) {
      if (this.#jump === undefined || offsetMs - this.#jump.offsetMs > JUMP_MS) {
        this.#jump = { atMs, offsetMs };
      }
      if (atMs - this.#jump.atMs < this.#doubtMs) return Math.floor(atMs + this.#offsetMs);
    }
    this.#jump = undefined;
    this.#offsetMs = offsetMs;
    return nowMs;
  }
}
