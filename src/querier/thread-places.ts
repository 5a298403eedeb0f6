/**
 * Decides whose job gets a query thread (decision 22). A turn is a tenant, or one lane of its rules. The turn that has used threads
 * least goes first, and one without a running job may take a spare thread. If there is none, it displaces a slow job. The oldest
 * job is never displaced, so slow queries finish too.
 */
import { LRUCache } from "lru-cache";
import type { Clock, Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";

/** A job may be displaced once it has run for as long as the waiting turn has lately, within these bounds. */
const SLOW_MS = { min: 300, max: 2000 } as const;
const USAGE_HALF_LIFE_MS = 10_000;
/** So a turn that is known to be quick goes before unknown ones. */
const FIRST_USAGE_MS = 100;
/** A displaced turn leaves the last thread to others for so long, and longer each time: a new thread is slow to start. */
const BACKOFF_MS = { first: 1000, factor: 4, max: 30_000 } as const;
const TURNS_MAX = 10_000;

export interface ThreadPlacesOptions {
  /** For any job. */
  readonly threads: number;
  /** With the spare ones. */
  readonly threadsMax: number;
  readonly waitingPerTurnMax: number;
}

export interface ThreadPlace {
  /** The job has reached its thread. `displace` must lead to `leave`. */
  readonly started: (displace: () => void) => void;
  readonly leave: () => void;
}

interface Turn {
  usedMs: number;
  usedAtMs: number;
  backoffMs: number;
  backoffUntilMs: number;
  running: number;
}

interface Job {
  readonly turn: Turn;
  startMs: number;
  displace: (() => void) | undefined;
}

export class ThreadPlaces {
  readonly #options: ThreadPlacesOptions;
  readonly #clock: Clock;
  // `max` would allocate all entries at once.
  readonly #turns = new LRUCache<string, Turn>({ maxSize: TURNS_MAX, sizeCalculation: () => 1 });
  /** Oldest first. */
  readonly #running = new Set<Job>();
  readonly #waiting = new Map<Turn, Set<(place: ThreadPlace) => void>>();
  #timer: Timer | undefined;

  constructor(options: ThreadPlacesOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  get waitingCount(): number {
    return this.#waiting.values().reduce((sum, { size }) => sum + size, 0);
  }

  /** Rejects with the signal's reason, or with OpError "too-many-requests". */
  enter(name: string, signal: AbortSignal): Promise<ThreadPlace> | ThreadPlace {
    signal.throwIfAborted();
    const turn = this.#turnOf(name);
    if (this.#waiting.size === 0 && this.#hasPlace(turn)) return this.#take(turn);
    const queue = this.#waiting.get(turn) ?? new Set();
    if (queue.size >= this.#options.waitingPerTurnMax) {
      const message = `too many outstanding requests: ${queue.size} queries of the tenant are waiting for a thread; retry later, or raise -querier.max-outstanding-requests-per-tenant`;
      throw new OpError("too-many-requests", message, { tenant: name });
    }
    return new Promise((resolve, reject) => {
      const admit = (place: ThreadPlace): void => {
        signal.removeEventListener("abort", abort);
        resolve(place);
      };
      const abort = (): void => {
        this.#dequeue(turn, admit);
        reject(signal.reason as Error);
      };
      signal.addEventListener("abort", abort, { once: true });
      this.#waiting.set(turn, queue.add(admit));
      this.#admit();
    });
  }

  #turnOf(name: string): Turn {
    const known = this.#turns.get(name);
    if (known !== undefined) return known;
    const usage = { usedMs: FIRST_USAGE_MS, usedAtMs: Infinity };
    const turn = { ...usage, backoffMs: 0, backoffUntilMs: -Infinity, running: 0 };
    this.#turns.set(name, turn);
    return turn;
  }

  #hasPlace(turn: Turn): boolean {
    const { threads, threadsMax } = this.#options;
    const { size } = this.#running;
    if (size >= (turn.running === 0 ? threadsMax : threads)) return false;
    return size < threadsMax - 1 || turn.backoffUntilMs <= this.#clock.monotonicMs();
  }

  #take(turn: Turn): ThreadPlace {
    const job: Job = { turn, startMs: Infinity, displace: undefined };
    this.#running.add(job);
    turn.running++;
    return {
      started: (displace) => {
        job.startMs = this.#clock.monotonicMs();
        job.displace = displace;
        this.#watch();
      },
      leave: () => {
        this.#end(job);
        this.#admit();
      },
    };
  }

  #end(job: Job): void {
    if (!this.#running.delete(job)) return;
    const { turn } = job;
    const nowMs = this.#clock.monotonicMs();
    turn.running--;
    turn.usedMs = pastUsageMs(turn, nowMs) + Math.max(0, nowMs - job.startMs);
    turn.usedAtMs = nowMs;
  }

  #admit(): void {
    for (;;) {
      const turn = this.#leastServed((one) => this.#hasPlace(one));
      const [admit] = (turn && this.#waiting.get(turn)) ?? [];
      if (turn === undefined || admit === undefined) return this.#watch();
      this.#dequeue(turn, admit);
      admit(this.#take(turn));
    }
  }

  #dequeue(turn: Turn, admit: (place: ThreadPlace) => void): void {
    const queue = this.#waiting.get(turn);
    if (queue?.delete(admit) === true && queue.size === 0) this.#waiting.delete(turn);
  }

  #leastServed(isEligible: (turn: Turn) => boolean): Turn | undefined {
    let least: Turn | undefined;
    let leastMs = Infinity;
    for (const turn of this.#waiting.keys()) {
      if (!isEligible(turn)) continue;
      const usedMs = this.#usageMs(turn);
      // Of unknown turns the latest goes first, so that it does not wait while a crowd proves to be slow.
      if (usedMs <= leastMs) [least, leastMs] = [turn, usedMs];
    }
    return least;
  }

  #usageMs(turn: Turn): number {
    const nowMs = this.#clock.monotonicMs();
    let usedMs = pastUsageMs(turn, nowMs);
    for (const job of this.#running)
      if (job.turn === turn) usedMs += Math.max(0, nowMs - job.startMs);
    return usedMs;
  }

  /** Displaces a job if one is due, or else sets the timer for the next moment at which a waiting turn can get a thread. */
  #watch(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#waiting.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    let nextMs = Infinity;
    for (const { backoffUntilMs } of this.#waiting.keys())
      if (backoffUntilMs > nowMs) nextMs = Math.min(nextMs, backoffUntilMs);
    const idle = this.#leastServed((turn) => turn.running === 0 && turn.backoffUntilMs <= nowMs);
    if (idle !== undefined) {
      const slowMs = Math.min(Math.max(SLOW_MS.min, this.#usageMs(idle)), SLOW_MS.max);
      // The youngest has least to lose.
      for (const job of [...this.#running].slice(1).reverse()) {
        if (job.startMs + slowMs <= nowMs) return this.#displace(job, nowMs);
        nextMs = Math.min(nextMs, job.startMs + slowMs);
      }
    }
    if (nextMs < Infinity)
      this.#timer = this.#clock.after(Math.ceil(nextMs - nowMs), () => this.#admit());
  }

  #displace(job: Job, nowMs: number): void {
    const { turn } = job;
    const { first, factor, max } = BACKOFF_MS;
    const isAgain = nowMs < turn.backoffUntilMs + max;
    turn.backoffMs = isAgain ? Math.min(max, factor * turn.backoffMs) : first;
    turn.backoffUntilMs = nowMs + turn.backoffMs;
    job.displace?.();
    this.#end(job);
    this.#admit();
  }
}

function pastUsageMs({ usedMs, usedAtMs }: Turn, nowMs: number): number {
  return usedMs * 2 ** (Math.min(0, usedAtMs - nowMs) / USAGE_HALF_LIFE_MS);
}
