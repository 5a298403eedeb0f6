/** Notices that the process was paused for so long that other rulers may have taken over. */
import type { Clock, Timer } from "../base/clock.ts";
import type { ClusterClock } from "./cluster-clock.ts";

/** Gossip takes longer to declare a member dead. */
export const PAUSE_MS = 4_000;
/** Rules go on without the bucket. */
export const RECOVERY_WAIT_MS = 10_000;

const RETRY_MS = 1_000;

type WatchedClock = Clock & Partial<Pick<ClusterClock, "pendingVote">>;

export class PauseWatch {
  readonly #clock: WatchedClock;
  readonly #recover: () => Promise<unknown>;
  readonly #onPause: ((lengthMs: number) => void) | undefined;
  #last = { monotonicMs: Infinity, nowMs: Infinity };
  #recovery: Promise<unknown> | undefined;
  #wait: PromiseWithResolvers<void> | undefined;
  #timer: Timer | undefined;

  /** `recover` must not reject. */
  constructor(
    clock: WatchedClock,
    recover: () => Promise<unknown>,
    onPause?: (lengthMs: number) => void,
  ) {
    this.#onPause = onPause;
    this.#clock = clock;
    this.#recover = recover;
  }

  get isRecovering(): boolean {
    return this.#wait !== undefined;
  }

  /** To be called at least every second. After a pause, returns the recovery to wait for. */
  check(): Promise<void> | undefined {
    const [monotonicMs, nowMs] = [this.#clock.monotonicMs(), this.#clock.nowMs()];
    if (this.#clock.pendingVote !== undefined)
      return this.#clock.pendingVote.then(() => this.check());
    // The monotonic clock may stand still while a machine is suspended.
    const elapsedMs = Math.max(monotonicMs - this.#last.monotonicMs, nowMs - this.#last.nowMs);
    this.#last = { monotonicMs, nowMs };
    if (elapsedMs < PAUSE_MS) return this.#wait?.promise;
    this.#onPause?.(elapsedMs);
    return this.#begin();
  }

  /** Also for an absence that the clock does not show, such as a network partition. */
  recover(): Promise<void> | undefined {
    return this.#recovery === undefined ? this.#begin() : this.#wait?.promise;
  }

  /** Repeats a step of the recovery until it succeeds, or groups no longer wait. Returns whether it has. */
  async retry(step: () => Promise<boolean>): Promise<boolean> {
    while (!(await step())) {
      await new Promise<void>((resolve) => this.#clock.after(RETRY_MS, resolve));
      if (!this.isRecovering) return false;
    }
    return true;
  }

  /** Takes the place of a recovery in flight, which may have read the bucket before this pause. */
  #begin(): Promise<void> {
    const wait = (this.#wait ??= Promise.withResolvers<void>());
    const end = (): void => {
      this.#timer?.cancel();
      this.#wait = undefined;
      wait.resolve();
    };
    this.#timer?.cancel();
    this.#timer = this.#clock.after(RECOVERY_WAIT_MS, end);
    const recovery = this.#recover().finally(() => {
      if (this.#recovery !== recovery) return;
      this.#recovery = undefined;
      end();
    });
    this.#recovery = recovery;
    return wait.promise;
  }
}
