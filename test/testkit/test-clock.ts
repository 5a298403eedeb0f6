import { setImmediate } from "node:timers/promises";
import type { Clock, Timer } from "../../src/base/clock.ts";

interface Due {
  readonly atMs: number;
  readonly order: number;
  /** undefined: cancelled. */
  run: (() => void) | undefined;
}

/**
 * Virtual time: it stands still until `advance`, which runs the timers that come due, in order of their time,
 * and lets the promises that each one sets off settle before the next.
 */
export class TestClock implements Clock {
  readonly #startMs: number;
  readonly #settled: () => Promise<void>;
  #nowMs: number;
  #order = 0;
  /** A heap: simulated clusters have hundreds. */
  readonly #timers: Due[] = [];

  constructor(startMs = 1_700_000_000_000, settled = settle) {
    this.#startMs = startMs;
    this.#nowMs = startMs;
    this.#settled = settled;
  }

  nowMs(): number {
    return Math.trunc(this.#nowMs);
  }

  monotonicMs(): number {
    return this.#nowMs - this.#startMs;
  }

  after(delayMs: number, run: () => void): Timer {
    // A smaller delay would be lost in rounding, and a loop that sleeps until a time would never reach it.
    const waitMs = delayMs > 0 ? Math.max(delayMs, 0.001) : 0;
    const due: Due = { atMs: this.#nowMs + waitMs, order: this.#order++, run };
    this.#push(due);
    return {
      cancel: () => {
        due.run = undefined;
      },
    };
  }

  /** How many timers wait: a test of a closed component expects 0. */
  get timersWaiting(): number {
    return this.#timers.filter(({ run }) => run !== undefined).length;
  }

  async advance(byMs: number): Promise<void> {
    const untilMs = this.#nowMs + byMs;
    await this.#settled();
    for (;;) {
      const next = this.#timers[0];
      if (next === undefined || next.atMs > untilMs) break;
      this.#pop();
      if (next.run === undefined) continue;
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      next.run();
      await this.#settled();
    }
    this.#nowMs = untilMs;
    await this.#settled();
  }

  #push(due: Due): void {
    const heap = this.#timers;
    let at = heap.length;
    heap.push(due);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (isBefore(heap[parent] as Due, due)) break;
      heap[at] = heap[parent] as Due;
      at = parent;
    }
    heap[at] = due;
  }

  #pop(): void {
    const heap = this.#timers;
    const moved = heap.pop() as Due;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Due, heap[child] as Due)) child++;
      if (isBefore(moved, heap[child] as Due)) break;
      heap[at] = heap[child] as Due;
      at = child;
    }
    heap[at] = moved;
  }
}

function isBefore(left: Due, right: Due): boolean {
  return left.atMs < right.atMs || (left.atMs === right.atMs && left.order < right.order);
}

/** Lets promises that wait for nothing but other promises settle (two turns of the event loop). */
export async function settle(): Promise<void> {
  await setImmediate();
  await setImmediate();
}
