/**
 * Worker threads, scheduled round-robin across tenants. If one tenant occupies them all, another
 * tenant's first query gets a reserve thread.
 */
import { QueryGate } from "../base/query-gate.ts";
import { retryForMemory } from "../base/retry-for-memory.ts";
import type { StopFlag } from "../base/stop-flag.ts";
import type { Share } from "../base/work.ts";
import { openWorkerPool, type WorkerPool } from "../sys/worker-pool.ts";
import {
  closeMemoryLine,
  newMemoryLine,
  type ReturnedJob,
  serveMemoryLine,
} from "./thread-memory.ts";

const GUEST_THREADS = 1;

export interface QueryThreadsOptions {
  readonly file: URL;
  readonly threads: number;
  readonly queueMax: number;
  /** See WorkerPoolOptions. */
  readonly idleMs?: number;
}

interface Within<Job> {
  readonly share: Share;
  readonly signal: AbortSignal;
  readonly stop?: StopFlag | undefined;
  readonly transferOf: (job: Job) => readonly ArrayBuffer[];
}

export class QueryThreads {
  readonly #gate: QueryGate;
  readonly #pool: WorkerPool;

  constructor(options: QueryThreadsOptions, openPool: typeof openWorkerPool = openWorkerPool) {
    const { threads, queueMax } = options;
    this.#gate = new QueryGate({
      concurrentMax: threads,
      guestPlaces: GUEST_THREADS,
      waitingPerTenantMax: queueMax,
      waitingMax: queueMax,
    });
    this.#pool = openPool({ ...options, spareThreads: GUEST_THREADS });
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

  /** For a job that reserves memory as it goes. If it has to wait, it gives up its thread and begins again. */
  runWithin<Job extends object>(
    tenant: string,
    first: Job,
    { share, signal, stop, transferOf }: Within<Job>,
  ): Promise<unknown> {
    let job = first;
    return retryForMemory(share, async (admit) => {
      const memory = newMemoryLine();
      void serveMemoryLine(memory, admit);
      try {
        const result = await this.run(tenant, { ...job, memory }, transferOf(job), signal, stop);
        job = ((result as Partial<ReturnedJob>).returned as Job | undefined) ?? job;
        return result;
      } finally {
        closeMemoryLine(memory);
      }
    });
  }

  close(): Promise<void> {
    return this.#pool.close();
  }
}
