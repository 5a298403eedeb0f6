/**
 * At most so many queries at a time, whoever sends them. The others wait in a queue per tenant, and the free
 * places go round the tenants in turn: a tenant with a hundred queries delays another's first by one turn.
 */
import { OpError } from "./errors.ts";

export interface QueryGateOptions {
  /** Queries that may be under way. Each holds its fetched chunks in memory. */
  readonly concurrentMax: number;
  /** Over these: for a tenant that has less than an equal share, and fewer than this, while others have the rest. Absent: none. */
  readonly guestPlaces?: number;
  /** Places that one tenant may have; it has one in any case. Absent: all. */
  readonly placesFor?: (tenant: string) => number;
  readonly waitingPerTenantMax: number;
  /** Over all tenants: bounds the memory that waiting requests hold. */
  readonly waitingMax: number;
}

export class QueryGate {
  readonly #options: QueryGateOptions;
  #concurrentMax: number;
  /** In the order of turns; a tenant without waiting queries is not in it. */
  readonly #waiting = new Map<string, Set<() => void>>();
  #waitingCount = 0;
  readonly #running = new Map<string, number>();
  #runningCount = 0;

  constructor(options: QueryGateOptions) {
    this.#options = options;
    this.#concurrentMax = options.concurrentMax;
  }

  /** There are more places now, or fewer: then nobody is let in until enough have left. */
  resize(concurrentMax: number): void {
    this.#concurrentMax = concurrentMax;
    while (this.#admitNext());
  }

  get runningCount(): number {
    return this.#runningCount;
  }

  get waitingCount(): number {
    return this.#waitingCount;
  }

  waitingByTenant(): [tenant: string, waiting: number][] {
    return [...this.#waiting].map(([tenant, queue]) => [tenant, queue.size]);
  }

  /**
   * Waits for a place. Rejects with the signal's reason when it aborts first, and with OpError
   * "too-many-requests" when the queue is full. Call the returned function once, when the query is over.
   *
   * `isAdmitted`: it is a part of something that was let in before, and may wait however long the queue is.
   */
  async enter(tenant: string, signal: AbortSignal, isAdmitted = false): Promise<() => void> {
    signal.throwIfAborted();
    const leave = this.tryEnter(tenant);
    if (leave !== undefined) return leave;
    if (!isAdmitted) this.#refuseCrowds(tenant);
    await this.#wait(tenant, signal);
    return () => this.#leave(tenant);
  }

  /** As `enter`, if there is a place at once. */
  tryEnter(tenant: string): (() => void) | undefined {
    if (!this.#hasPlace(tenant)) return undefined;
    this.#take(tenant);
    return () => this.#leave(tenant);
  }

  #hasPlace(tenant: string): boolean {
    const { guestPlaces = 0, placesFor } = this.#options;
    const own = this.#running.get(tenant) ?? 0;
    const isGuest = own === 0 || own < this.#concurrentMax / this.#running.size;
    const extra = isGuest ? Math.max(0, guestPlaces - own) : 0;
    if (this.#runningCount >= this.#concurrentMax + extra) return false;
    return own === 0 || placesFor === undefined || own < placesFor(tenant);
  }

  #take(tenant: string): void {
    this.#runningCount++;
    this.#running.set(tenant, (this.#running.get(tenant) ?? 0) + 1);
  }

  #refuseCrowds(tenant: string): void {
    const { waitingPerTenantMax, waitingMax } = this.#options;
    const own = this.#waiting.get(tenant)?.size ?? 0;
    if (own < waitingPerTenantMax && this.#waitingCount < waitingMax) return;
    const cause =
      this.#waitingCount >= waitingMax
        ? `${this.#waitingCount} queries of all tenants are waiting; retry later`
        : `${own} queries of the tenant are waiting; retry later, or raise -querier.max-outstanding-requests-per-tenant`;
    throw new OpError("too-many-requests", `too many outstanding requests: ${cause}`, { tenant });
  }

  #wait(tenant: string, signal: AbortSignal): Promise<void> {
    const queue = this.#waiting.get(tenant) ?? new Set();
    this.#waiting.set(tenant, queue);
    this.#waitingCount++;
    return new Promise((resolve, reject) => {
      const admit = (): void => {
        signal.removeEventListener("abort", abort);
        this.#take(tenant);
        resolve();
      };
      const abort = (): void => {
        this.#remove(tenant, queue, admit);
        reject(signal.reason as Error);
      };
      signal.addEventListener("abort", abort, { once: true });
      queue.add(admit);
    });
  }

  #leave(left: string): void {
    this.#runningCount--;
    const others = (this.#running.get(left) ?? 0) - 1;
    if (others > 0) this.#running.set(left, others);
    else this.#running.delete(left);
    while (this.#admitNext());
  }

  /** False: nobody waits who may have a place. */
  #admitNext(): boolean {
    // Thousands of tenants may be waiting.
    if (this.#runningCount >= this.#concurrentMax + (this.#options.guestPlaces ?? 0)) return false;
    for (const [tenant, queue] of this.#waiting) {
      if (!this.#hasPlace(tenant)) continue;
      for (const admit of queue) {
        this.#remove(tenant, queue, admit);
        // To the end of the round, behind every other tenant that waits.
        this.#waiting.delete(tenant);
        if (queue.size > 0) this.#waiting.set(tenant, queue);
        admit();
        return true;
      }
    }
    return false;
  }

  #remove(tenant: string, queue: Set<() => void>, admit: () => void): void {
    queue.delete(admit);
    this.#waitingCount--;
    if (queue.size === 0) this.#waiting.delete(tenant);
  }
}
