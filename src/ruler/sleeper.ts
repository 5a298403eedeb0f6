/** The waits of one group. All end when it stops. */
import type { Clock } from "../base/clock.ts";

export class Sleeper {
  readonly #clock: Clock;
  readonly #stopped: AbortSignal;
  #wake: (() => void) | undefined;

  constructor(clock: Clock, stopped: AbortSignal) {
    this.#clock = clock;
    this.#stopped = stopped;
    stopped.addEventListener("abort", () => this.wake());
  }

  /** Sleeps until the delay has passed, or `wake` is called. */
  sleep(delayMs: number): Promise<void> {
    if (this.#stopped.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#clock.after(Math.max(0, delayMs), resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  wake(): void {
    this.#wake?.();
  }

  /** Awaits `work`. Returns undefined after `limitMs`. */
  async within<Value>(limitMs: number, work: Promise<Value>): Promise<Value | undefined> {
    const signal = this.#stopped;
    const { promise, resolve } = Promise.withResolvers<undefined>();
    const end = (): void => resolve(undefined);
    const timer = this.#clock.after(signal.aborted ? 0 : limitMs, end);
    signal.addEventListener("abort", end);
    try {
      return await Promise.race([work, promise]);
    } finally {
      timer.cancel();
      signal.removeEventListener("abort", end);
    }
  }
}
