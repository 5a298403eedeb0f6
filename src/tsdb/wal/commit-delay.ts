/**
 * Lets busy senders share a sync. Each sends again once it is acknowledged, just too late for the group that was waiting, so
 * without a delay they settle into two groups that take turns (docs/internals/decisions/0004-one-wal-per-process.md).
 */
import type { Clock } from "../../base/clock.ts";

export class CommitDelay {
  readonly #clock: Clock;
  readonly #delayMsMax: number;
  #last = { endMs: -Infinity, tookMs: 0, records: 0 };
  #end: (() => void) | undefined;

  constructor(clock: Clock, delayMsMax: number) {
    this.#clock = clock;
    this.#delayMsMax = delayMsMax;
  }

  /** A group is synced. `records`: its own, and those that came meanwhile. */
  noteCommit(startMs: number, records: number): void {
    const endMs = this.#clock.monotonicMs();
    this.#last = { endMs, tookMs: endMs - startMs, records };
  }

  /** What a group that has so many records awaits before it is written, if anything. */
  before(records: number): Promise<void> | undefined {
    const { endMs, tookMs, records: expected } = this.#last;
    // A longer wait would cost more time than the sync that it saves.
    const delayMs = Math.min(tookMs, this.#delayMsMax);
    const isBusy = this.#clock.monotonicMs() - endMs < this.#delayMsMax;
    if (!isBusy || delayMs === 0 || records >= expected) return undefined;
    return new Promise((resolve) => {
      const timer = this.#clock.after(Math.ceil(delayMs), () => this.end());
      this.#end = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  /** The waiting group has grown to so many records. */
  noteRecords(records: number): void {
    if (records >= this.#last.records) this.end();
  }

  end(): void {
    this.#end?.();
    this.#end = undefined;
  }
}
