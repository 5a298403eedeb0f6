import type { Clock } from "../base/clock.ts";

/** Work in one go, after which others have the thread: pushes, health checks, other queries. */
const TURN_MS = 10;
/** Anybody can name a new tenant in each query. */
const TENANTS_MAX = 10_000;

/**
 * A query can have hundreds of selectors, whose series are all looked up on this thread. Each lookup takes as long as it takes; between
 * two of them the thread is free when their tenant has had it for a while. Tenants that ask for little do not wait for the others.
 */
export class Turns {
  readonly #clock: Clock;
  /** Since the last pause, by tenant. */
  readonly #busyMs = new Map<string, number>();
  #pause: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** What counts is what `work` does before it first waits. Rejects if the signal aborts while others have the thread. */
  async run<Result>(
    tenant: string,
    work: () => Promise<Result>,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    while (this.#busyOf(tenant) >= TURN_MS) {
      await this.#others();
      signal?.throwIfAborted();
    }
    if (this.#busyMs.size >= TENANTS_MAX) this.#busyMs.clear();
    const startMs = this.#clock.monotonicMs();
    const result = work();
    this.#busyMs.set(tenant, this.#busyOf(tenant) + this.#clock.monotonicMs() - startMs);
    return await result;
  }

  #busyOf(tenant: string): number {
    return this.#busyMs.get(tenant) ?? 0;
  }

  #others(): Promise<void> {
    this.#pause ??= new Promise((resolve) => {
      this.#clock.after(0, () => {
        this.#busyMs.clear();
        this.#pause = undefined;
        resolve();
      });
    });
    return this.#pause;
  }
}
