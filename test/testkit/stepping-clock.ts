import type { Clock } from "../../src/base/clock.ts";
import { settle } from "./test-clock.ts";

/** Time passes only when it is read or spent, and an iteration of the event loop only when the test says so. */
export class SteppingClock implements Clock {
  readonly #readMs: number;
  #usedMs = 0;
  #pending: (() => void)[] = [];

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

  after(): never {
    throw new Error("sliced work needs no timer");
  }

  afterIo(run: () => void): void {
    this.#pending.push(run);
  }

  spend(durationMs: number): void {
    this.#usedMs += durationMs;
  }

  async iterate(): Promise<void> {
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
