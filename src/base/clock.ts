/** Time, injected everywhere above `sys` so that tests and the simulator can own it. */
export interface Clock {
  /** Wall clock, integer milliseconds since 1970. */
  nowMs(): number;
  /** Never goes back; for durations. Milliseconds with a fraction. */
  monotonicMs(): number;
  /** Runs `run` once after `delayMs`; the handle cancels it. Timers do not keep the process alive. */
  after(delayMs: number, run: () => void): Timer;
  /** Runs `run` once pending I/O has been handled, without a timer's minimum delay. Absent: a timer does it. */
  afterIo?(run: () => void): void;
}

/** Clocks that differ by more than this are wrong. News of a heartbeat travels for a second or two. */
export const CLOCK_SKEW_MAX_MS = 5000;

export interface Timer {
  cancel(): void;
}

export function afterIo(clock: Clock, run: () => void): void {
  if (clock.afterIo === undefined) clock.after(0, run);
  else clock.afterIo(run);
}

/** Rejects with the signal's reason if it is aborted meanwhile. */
export async function sleep(
  clock: Pick<Clock, "after">,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> {
  signal?.throwIfAborted();
  await new Promise<void>((resolve) => {
    const done = (): void => {
      timer.cancel();
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = clock.after(delayMs, done);
    signal?.addEventListener("abort", done);
  });
  signal?.throwIfAborted();
}

/** Runs `tick` every `periodMs`, never two at once; a slow tick delays the next. `cancel` stops it. */
export function every(clock: Clock, periodMs: number, tick: () => void | Promise<void>): Timer {
  let timer: Timer | undefined;
  let stopped = false;
  const schedule = (): void => {
    timer = clock.after(periodMs, () => {
      // A tick that fails is a bug of its owner: it surfaces as an unhandled rejection.
      void Promise.resolve(tick()).finally(() => {
        if (!stopped) schedule();
      });
    });
  };
  schedule();
  return {
    cancel() {
      stopped = true;
      timer?.cancel();
    },
  };
}
