/** Splits the work on a rule's result into time slices. */
import type { Clock } from "../../base/clock.ts";
import { pause } from "../../base/turns.ts";

/** Awaited between series, so that a large result does not hold the thread. */
export type Pace = () => Promise<void> | undefined;

const SLICE_MS = 2;

export function pacer(clock: Clock, signal: AbortSignal): Pace {
  let sinceMs = clock.monotonicMs();
  return () => {
    signal.throwIfAborted();
    if (clock.monotonicMs() - sinceMs < SLICE_MS) return undefined;
    return pause(clock).then(() => {
      sinceMs = clock.monotonicMs();
    });
  };
}

/** By process, on the monotonic clock. */
const RESTING_UNTIL_MS = new WeakMap<Clock, number>();

/** After work that could not be sliced. All rules with such work rest together, so that they take half the thread at most. */
export async function rest(clock: Clock, workedMs: number, signal: AbortSignal): Promise<void> {
  const leftMs = (): number => (RESTING_UNTIL_MS.get(clock) ?? 0) - clock.monotonicMs();
  RESTING_UNTIL_MS.set(clock, clock.monotonicMs() + Math.max(0, leftMs()) + workedMs);
  while (leftMs() > 0) {
    await new Promise<void>((done) => void clock.after(Math.ceil(leftMs()), done));
    signal.throwIfAborted();
  }
}
