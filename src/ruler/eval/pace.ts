/** Splits the work on a rule's result into time slices. */
import type { Clock } from "../../base/clock.ts";
import { pause } from "../../base/time-slicer.ts";
import type { Work } from "../../base/work.ts";

/** Awaited between series, so that a large result does not hold the thread. */
export type Pace = () => Promise<void> | undefined;

const SLICE_MS = 2;
/** Series or alerts in one step of `Work`. */
export const ITEMS_PER_STEP = 128;

export function pacer(clock: Clock, signal?: AbortSignal): Pace {
  let sinceMs = clock.monotonicMs();
  return () => {
    signal?.throwIfAborted();
    if (clock.monotonicMs() - sinceMs < SLICE_MS) return undefined;
    return pause(clock).then(() => {
      sinceMs = clock.monotonicMs();
    });
  };
}

export async function paced<Result>(
  work: Work<Result>,
  clock: Clock,
  signal?: AbortSignal,
): Promise<Result> {
  const pace = pacer(clock, signal);
  for (let step = work.next(); ; step = work.next()) {
    if (step.done === true) return step.value;
    await pace();
  }
}

/** By process and tenant, on the monotonic clock. */
const RESTING_UNTIL_MS = new WeakMap<Clock, Map<string, number>>();

/** After work that could not be sliced. A tenant's rules with such work rest together, so that they take half the thread at most. */
export async function rest(
  { clock, tenant, signal }: { clock: Clock; tenant: string; signal: AbortSignal },
  workedMs: number,
): Promise<void> {
  const untilMs = RESTING_UNTIL_MS.get(clock) ?? new Map<string, number>();
  RESTING_UNTIL_MS.set(clock, untilMs);
  const leftMs = (): number => (untilMs.get(tenant) ?? 0) - clock.monotonicMs();
  untilMs.set(tenant, clock.monotonicMs() + Math.max(0, leftMs()) + workedMs);
  while (leftMs() > 0) {
    await new Promise<void>((done) => void clock.after(Math.ceil(leftMs()), done));
    signal.throwIfAborted();
  }
  untilMs.delete(tenant);
}
