import type { Clock, Timer } from "../../src/base/clock.ts";
import { settle } from "./test-clock.ts";

/** Time passes only when it is read or spent, and an iteration of the event loop only when the test says so. */
export class SteppingClock implements Clock {
  readonly #readMs: number;
  #usedMs = 0;
  #pending: (() => void)[] = [];
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>();

  /** `readMs`: what passes with each look at the clock; a large value makes every step of sliced work a slice. */
  constructor(readMs = 0) {
    this.#readMs = readMs;
  }

  nowMs(): number {
    return 1_700_000_000_000;
  }

  monotonicMs(): number {
    this.#usedMs += this.#readMs;
    return this.#usedMs;
  }

  after(delayMs: number, run: () => void): Timer {
    const timer = { atMs: this.#usedMs + delayMs, run };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  afterIo(run: () => void): void {
    this.#pending.push(run);
  }

  spend(durationMs: number): void {
    this.#usedMs += durationMs;
  }

  /** With nothing else to do, time passes until the oldest timer. */
  async iterate(): Promise<void> {
    for (const timer of [...this.#timers]) {
      if (this.#pending.length > 0 && timer.atMs > this.#usedMs) continue;
      this.#usedMs = Math.max(this.#usedMs, timer.atMs);
      this.#timers.delete(timer);
      timer.run();
    }
    for (const run of this.#pending.splice(0)) run();
    await settle();
  }

  /** Iterates until `promise` settles, with `between` before each iteration. */
  async drive<Result>(
    promise: Promise<Result>,
    between: () => unknown = () => undefined,
  ): Promise<{ result: Result; iterations: number }> {
    const state = { isDone: false };
    const done = (): boolean => (state.isDone = true);
    promise.then(done, done);
    let iterations = 0;
    for (await settle(); !state.isDone; iterations++) {
      await between();
      await this.iterate();
    }
    return { result: await promise, iterations };
  }
}
