import type { Clock } from "./clock.ts";
import { pause } from "./turns.ts";

const SLICE_MS = 10;

/** Lets a long loop share the main thread: `if (slices.isOver) await slices.next()`. */
export class TimeSlices {
  readonly #clock: Clock;
  readonly #signal: AbortSignal | undefined;
  #untilMs: number;

  constructor(clock: Clock, signal?: AbortSignal) {
    this.#clock = clock;
    this.#signal = signal;
    this.#untilMs = clock.monotonicMs() + SLICE_MS;
  }

  get isOver(): boolean {
    return this.#clock.monotonicMs() >= this.#untilMs;
  }

  /** Rejects with the signal's reason once it has aborted. */
  async next(): Promise<void> {
    await pause(this.#clock);
    this.#signal?.throwIfAborted();
    this.#untilMs = this.#clock.monotonicMs() + SLICE_MS;
  }
}
