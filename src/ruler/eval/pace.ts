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
