import type { Clock, Timer } from "../base/clock.ts";

/** The longest delay that setTimeout takes; it runs longer ones at once. */
const TIMEOUT_MS_MAX = 0x7fff_ffff;

/** The machine's clock. */
export class SystemClock implements Clock {
  nowMs(): number {
    return Date.now();
  }

  monotonicMs(): number {
    return performance.now();
  }

  after(delayMs: number, run: () => void): Timer {
    let immediate: NodeJS.Immediate | undefined;
    // Node runs timers before it polls. After a pause, calls would time out although their responses have arrived.
    const afterPoll = (): void => {
      immediate = setImmediate(run);
    };
    const timeout = setTimeout(afterPoll, Math.min(Math.max(delayMs, 0), TIMEOUT_MS_MAX));
    timeout.unref();
    return {
      cancel: () => {
        clearTimeout(timeout);
        clearImmediate(immediate);
      },
    };
  }

  afterIo(run: () => void): void {
    setImmediate(run);
  }
}
