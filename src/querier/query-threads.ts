/**
 * Worker threads, scheduled round-robin across tenants. If one tenant occupies them all, another
 * tenant's first query gets a reserve thread.
 */
import { QueryGate } from "../base/query-gate.ts";
import type { StopFlag } from "../base/stop-flag.ts";
import { openWorkerPool, type WorkerPool } from "../sys/worker-pool.ts";

const GUEST_THREADS = 1;

export interface QueryThreadsOptions {
  readonly file: URL;
  readonly threads: number;
  readonly queueMax: number;
}

export class QueryThreads {
  readonly #gate: QueryGate;
  readonly #pool: WorkerPool;

  constructor({ file, threads, queueMax }: QueryThreadsOptions) {
    this.#gate = new QueryGate({
      concurrentMax: threads,
      guestPlaces: GUEST_THREADS,
      waitingPerTenantMax: queueMax,
      waitingMax: queueMax,
    });
    this.#pool = openWorkerPool({ file, threads, spareThreads: GUEST_THREADS, queueMax });
  }

  get threadCount(): number {
    return this.#pool.threadCount;
  }

  get busyCount(): number {
    return this.#pool.busyCount;
  }

  get queueLength(): number {
    return this.#gate.waitingCount + this.#pool.queueLength;
  }

  /** See WorkerPool. */
  async run(
    tenant: string,
    job: unknown,
    transfer: readonly ArrayBuffer[],
    signal: AbortSignal,
    stop?: StopFlag,
  ): Promise<unknown> {
    const leave = await this.#gate.enter(tenant, signal);
    try {
      return await this.#pool.run(job, transfer, signal, stop);
    } finally {
      leave();
    }
  }

  close(): Promise<void> {
    return this.#pool.close();
  }
}
