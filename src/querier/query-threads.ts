/** The worker threads of queries. thread-places.ts shares them out among tenants. */
import type { Clock } from "../base/clock.ts";
import { retryForMemory } from "../base/retry-for-memory.ts";
import type { StopFlag } from "../base/stop-flag.ts";
import type { RequestBudget } from "../base/work.ts";
import { openWorkerPool, type WorkerPool } from "../sys/worker-pool.ts";
import {
  closeMemoryLine,
  newMemoryLine,
  type ReturnedJob,
  serveMemoryLine,
} from "./thread-memory.ts";
import { ThreadPlaces } from "./thread-places.ts";

/** For another tenant, and for each lane of rules. */
const SPARE_THREADS = 4;

/** The job has lost its thread to another turn, and its chunks with it. */
export const DISPLACED = new Error("the job was displaced");

export interface QueryThreadsOptions {
  readonly file: URL;
  readonly threads: number;
  /** Waiting jobs of one turn. */
  readonly queueMax: number;
}

export interface Within<Job> {
  readonly budget: RequestBudget;
  readonly signal: AbortSignal;
  readonly stop?: StopFlag | undefined;
  readonly transferOf: (job: Job) => readonly ArrayBuffer[];
}

export class QueryThreads {
  readonly #places: ThreadPlaces;
  readonly #pool: WorkerPool;

  constructor(
    options: QueryThreadsOptions,
    clock: Clock,
    openPool: typeof openWorkerPool = openWorkerPool,
  ) {
    const { threads, queueMax: waitingPerTurnMax } = options;
    this.#pool = openPool({ ...options, spareThreads: SPARE_THREADS });
    const { threadsMax } = this.#pool;
    this.#places = new ThreadPlaces({ threads, threadsMax, waitingPerTurnMax }, clock);
  }

  get threadCount(): number {
    return this.#pool.threadCount;
  }

  get busyCount(): number {
    return this.#pool.busyCount;
  }

  get queueLength(): number {
    return this.#places.waitingCount + this.#pool.queueLength;
  }

  /** See WorkerPool. Also rejects with DISPLACED. */
  async run(
    turn: string,
    job: unknown,
    transfer: readonly ArrayBuffer[],
    signal: AbortSignal,
    stop?: StopFlag,
  ): Promise<unknown> {
    const place = await this.#places.enter(turn, signal);
    try {
      return await this.#pool.run(job, transfer, signal, stop, (interrupt) =>
        place.started(() => interrupt(DISPLACED)),
      );
    } finally {
      place.leave();
    }
  }

  /** For a job that reserves memory as it goes. If it has to wait, it gives up its thread and begins again. */
  runWithin<Job extends object>(
    turn: string,
    first: Job,
    { budget, signal, transferOf, stop }: Within<Job>,
  ): Promise<unknown> {
    let job: Job | undefined = first;
    return retryForMemory(budget, async (admit) => {
      // The last attempt was refused memory, and then displaced before it gave its chunks back.
      if (job === undefined) throw DISPLACED;
      const sent = job;
      job = undefined;
      const memory = newMemoryLine();
      void serveMemoryLine(memory, admit);
      try {
        const result = await this.run(turn, { ...sent, memory }, transferOf(sent), signal, stop);
        job = (result as Partial<ReturnedJob>).returned as Job | undefined;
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

/** Calls `read`, which fetches and runs a job, until it is not displaced. The request's deadline ends it. */
export async function untilPlaced<Result>(read: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await read();
    } catch (error) {
      if (error !== DISPLACED) throw error;
    }
  }
}
