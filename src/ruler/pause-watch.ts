/** Notices that the process was paused for so long that other rulers may have taken over. */
import type { Clock } from "../base/clock.ts";

/** Gossip takes longer to declare a member dead. */
export const PAUSE_MS = 4_000;
/** Rules go on without the bucket. */
const RECOVERY_WAIT_MS = 10_000;

export class PauseWatch {
  readonly #clock: Clock;
  readonly #recover: () => Promise<unknown>;
  #last = { monotonicMs: Infinity, nowMs: Infinity };
  #isRecovering = false;
  #wait: Promise<void> | undefined;

  /** `recover` must not reject. */
  constructor(clock: Clock, recover: () => Promise<unknown>) {
    this.#clock = clock;
    this.#recover = recover;
  }

  /** To be called at least every second. After a pause, returns the recovery to wait for. */
  check(): Promise<void> | undefined {
    const [monotonicMs, nowMs] = [this.#clock.monotonicMs(), this.#clock.nowMs()];
    // The monotonic clock may stand still while a machine is suspended.
    const elapsedMs = Math.max(monotonicMs - this.#last.monotonicMs, nowMs - this.#last.nowMs);
    this.#last = { monotonicMs, nowMs };
    return elapsedMs < PAUSE_MS ? this.#wait : this.recover();
  }

  /** Also for an absence that the clock does not show, such as a network partition. */
  recover(): Promise<void> | undefined {
    if (this.#isRecovering) return this.#wait;
    this.#isRecovering = true;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#wait = promise.then(() => (this.#wait = undefined));
    const timer = this.#clock.after(RECOVERY_WAIT_MS, resolve);
    void this.#recover().finally(() => {
      this.#isRecovering = false;
      timer.cancel();
      resolve();
    });
    return this.#wait;
  }
}
