/**
 * Holds small pushes for a few milliseconds, and lets them go on in one tick. Below saturation a push finds the CPU's caches cold,
 * and costs several times as much as the one after it. Those of one tick also share their calls to ingesters and a WAL write.
 */
import type { Clock, Timer } from "../base/clock.ts";
import type { InstanceLimits } from "./options.ts";

const WAIT_MS_MAX = 18;
/** A connection that sends more often may be waiting for each response. The others lose at most a twentieth of their rate. */
const CONNECTION_GAP_MS_MIN = 20 * WAIT_MS_MAX;
/** Nothing waits at the end of each such period. A sender behind a pool of connections then speeds up, and is recognised. */
const PERIOD_MS = 20 * CONNECTION_GAP_MS_MIN;
/** After a longer silence, no other push is likely to come in time. */
const GAP_MS_MAX = 2 * WAIT_MS_MAX;
/** Of the bodies that wait. More would gain little, and hold up the thread. A small one counts as the minimum. */
const BYTES_MAX = 128 * 1024;
const BYTES_MIN = 4096;

/** A group is in flight all at once. Under limits less than several times its size, that would get pushes refused. */
export function hasRoomForGroups(limits: InstanceLimits): boolean {
  const { maxInflightPushRequests: requests, maxInflightPushRequestsBytes: bytes } = limits;
  return (requests || Infinity) >= 128 && (bytes || Infinity) >= 8 * 2 ** 20;
}

export class PushBatcher {
  readonly #clock: Clock;
  readonly #lastMsOf = new WeakMap<object, number>();
  #lastMs = -Infinity;
  #group: (PromiseWithResolvers<void> & { timer: Timer; untilMs: number }) | undefined;
  #bytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** What a push has to await, if anything. Pushes go on in the order in which they came. */
  enter(connection: object, sizeBytes: number): Promise<void> | undefined {
    const nowMs = this.#clock.monotonicMs();
    const gapMs = nowMs - this.#lastMs;
    const isRested = nowMs - (this.#lastMsOf.get(connection) ?? nowMs) >= CONNECTION_GAP_MS_MIN;
    this.#lastMs = nowMs;
    this.#lastMsOf.set(connection, nowMs);
    const isPause = nowMs % PERIOD_MS >= PERIOD_MS - CONNECTION_GAP_MS_MIN;
    const mayWait = isRested && !isPause && gapMs < GAP_MS_MAX && sizeBytes < BYTES_MAX;
    if (this.#group === undefined && !mayWait) return undefined;
    // Saves the timer's wake-up, if the next push would hardly come before it.
    const isLast = nowMs + gapMs / 2 >= (this.#group?.untilMs ?? Infinity);
    const { promise } = (this.#group ??= {
      ...Promise.withResolvers(),
      timer: this.#clock.after(WAIT_MS_MAX, () => this.#release()),
      untilMs: nowMs + WAIT_MS_MAX,
    });
    this.#bytes += Math.max(sizeBytes, BYTES_MIN);
    if (!mayWait || isLast || this.#bytes >= BYTES_MAX) this.#release();
    return promise;
  }

  #release(): void {
    this.#group?.timer.cancel();
    this.#group?.resolve();
    this.#group = undefined;
    this.#bytes = 0;
  }
}
