/** Reads what the last owner of a group has left, and tries again while the bucket fails. */
import type { Clock, Timer } from "../base/clock.ts";
import type { AlertState, Progress } from "./store/state-format.ts";
import type { StateStore } from "./store/state-store.ts";

/** An alert is valid for 2 more minutes when it is due again, which must last for two takeovers in a row. */
const WAIT_MS = 30_000;
/** Failed attempts this far apart belong to one outage. */
const OUTAGE_GAP_MS = 60_000;
/** The bucket may have just recovered. */
const WAIT_MS_MIN = 2_000;
const RETRY_MS = 2_000;
/** Once groups run without their state. */
const SLOW_RETRY_MS = 15_000;

export interface Found {
  readonly progress: Progress;
  readonly alerts: AlertState | undefined;
  /** Set if a read has failed. Resolves with the whole state, unless the runner stops first. */
  readonly whole?: Promise<Found>;
}

/** Undefined: the read failed. */
type ReadAlerts = (
  progress: Progress,
) => Promise<{ readonly state: AlertState | undefined } | undefined>;

/** One for all groups of a ruler, so that they share the reads of the progress. */
export class StateReader {
  readonly #state: StateStore;
  readonly #clock: Clock;
  readonly #stopped: AbortSignal;
  /** The latest run of failed attempts, on the monotonic clock. */
  #failing: { readonly sinceMs: number; readonly lastMs: number } | undefined;
  #retry: { readonly progress: Promise<Progress>; readonly timer: Timer } | undefined;

  constructor(state: StateStore, clock: Clock, stopped: AbortSignal) {
    this.#state = state;
    this.#clock = clock;
    this.#stopped = stopped;
    stopped.addEventListener("abort", () => this.#retry?.timer.cancel());
  }

  /** Returns the whole state, or what it has once the wait is over or the signal aborts. */
  async read(
    first: Promise<Progress>,
    readAlerts: ReadAlerts,
    signal: AbortSignal,
  ): Promise<Found> {
    const unread = Object.assign(new Map(), { hasFailed: true });
    let found: Found = { progress: unread, alerts: undefined };
    const whole = Promise.withResolvers<Found>();
    const attempts = async (): Promise<void> => {
      for (let next = first; !signal.aborted; next = this.#progressAgain()) {
        const startMs = this.#clock.monotonicMs();
        const progress = await next;
        found = { ...found, progress };
        // While the whole bucket is down, the retries of all groups cost one request.
        const isWorthIt = progress.hasFailed !== true || next === first;
        const read = isWorthIt ? await readAlerts(progress) : undefined;
        if (signal.aborted) return;
        found = { progress, alerts: read === undefined ? found.alerts : read.state };
        if (read !== undefined && progress.hasFailed !== true) {
          this.#failing = undefined;
          return whole.resolve(found);
        }
        const sinceMs = this.#failingSinceMs(startMs);
        this.#failing = { sinceMs, lastMs: this.#clock.monotonicMs() };
      }
    };
    const waited = Promise.withResolvers<undefined>();
    const end = (): void => waited.resolve(undefined);
    const timer = this.#clock.after(Math.max(WAIT_MS_MIN, this.#waitMs), end);
    signal.addEventListener("abort", end);
    attempts().catch(whole.reject);
    try {
      const all = await Promise.race([whole.promise, waited.promise]);
      return all ?? { ...found, whole: whole.promise };
    } finally {
      timer.cancel();
      signal.removeEventListener("abort", end);
    }
  }

  /** An outage is waited for once, not again by each group that starts in it. */
  get #waitMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return this.#failingSinceMs(nowMs) + WAIT_MS - nowMs;
  }

  #failingSinceMs(atMs: number): number {
    const failing = this.#failing;
    return failing !== undefined && atMs - failing.lastMs <= OUTAGE_GAP_MS ? failing.sinceMs : atMs;
  }

  #progressAgain(): Promise<Progress> {
    if (this.#retry !== undefined) return this.#retry.progress;
    const { promise, resolve } = Promise.withResolvers<Progress>();
    const timer = this.#clock.after(this.#waitMs > 0 ? RETRY_MS : SLOW_RETRY_MS, () => {
      this.#retry = undefined;
      resolve(this.#state.readProgress(this.#stopped));
    });
    this.#retry = { progress: promise, timer };
    return promise;
  }
}
