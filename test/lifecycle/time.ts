/** True time, which leaps, and the clocks of processes on it. */
import { setImmediate } from "node:timers/promises";
import type { Clock, Timer } from "../../src/base/clock.ts";
import { Violation } from "./steps.ts";

/** After this much CPU time, work is taken to wait for something that never comes. Real time also passes on a busy machine. */
const STUCK_MS = 60_000;

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

export class Time {
  #nowMs: number;
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>();

  constructor(startMs: number) {
    this.#nowMs = startMs;
  }

  readonly nowMs = (): number => this.#nowMs;

  after(delayMs: number, run: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, run };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  /** A periodic timer fires once, however many periods have passed. */
  async leap(byMs: number): Promise<void> {
    this.#nowMs += byMs;
    do await setImmediate();
    while (this.#fireDue());
  }

  /** Time stands still, but timers without a delay fire. */
  async during<Result>(work: Promise<Result>): Promise<Result> {
    let isOver = false;
    const end = (): void => void (isOver = true);
    work.then(end, end);
    let beganMs: number | undefined;
    for (let turns = 1; !isOver; turns++) {
      await this.leap(0);
      if (turns % 1000 > 0) continue;
      beganMs ??= cpuMs();
      if (cpuMs() - beganMs > STUCK_MS) throw new Violation("stuck", "work never ends");
    }
    return await work;
  }

  #fireDue(): boolean {
    const due = [...this.#timers].filter(({ atMs }) => atMs <= this.#nowMs);
    for (const timer of due.sort((left, right) => left.atMs - right.atMs)) {
      if (this.#timers.delete(timer)) timer.run();
    }
    return due.length > 0;
  }
}

export class ProcessClock implements Clock {
  readonly #time: Time;
  readonly #startMs: number;
  /** Of the wall clock. */
  aheadMs = 0;
  /** While false, new timers never fire. */
  setsTimers = true;
  isDead = false;

  constructor(time: Time) {
    this.#time = time;
    this.#startMs = time.nowMs();
  }

  nowMs(): number {
    return this.#time.nowMs() + this.aheadMs;
  }

  monotonicMs(): number {
    return this.#time.nowMs() - this.#startMs;
  }

  after(delayMs: number, run: () => void): Timer {
    if (!this.setsTimers) return { cancel: () => undefined };
    return this.#time.after(delayMs, () => {
      if (!this.isDead) run();
    });
  }
}
