/**
 * Worker threads, scheduled round-robin across tenants. If one tenant occupies them all, another
 * tenant's first query gets a reserve thread. One more is kept for each lane of rules (rule-lanes.ts).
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
const RULE_THREADS = 3;
const HAS_PLACE = new Error("the job has another place");

export type RuleLane = "quick" | "new" | "slow";

export interface QueryThreadsOptions {
  readonly file: URL;
  readonly threads: number;
  readonly queueMax: number;
}

interface Within<Job> {
  readonly share: Share;
  readonly signal: AbortSignal;
  readonly stop?: StopFlag | undefined;
  /** Only for the query of a rule. */
  readonly lane?: RuleLane | undefined;
  readonly transferOf: (job: Job) => readonly ArrayBuffer[];
}

export class QueryThreads {
  readonly #gate: QueryGate;
  readonly #lanes = { quick: newLane(), new: newLane(), slow: newLane() };
  readonly #pool: WorkerPool;

  constructor(options: QueryThreadsOptions, openPool: typeof openWorkerPool = openWorkerPool) {
    const { threads, queueMax } = options;
    this.#gate = new QueryGate({
      concurrentMax: threads,
      guestPlaces: GUEST_THREADS,
      waitingPerTenantMax: queueMax,
      waitingMax: queueMax,
    });
    this.#pool = openPool({ ...options, spareThreads: GUEST_THREADS + RULE_THREADS });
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
    { stop, lane }: Pick<Within<unknown>, "stop" | "lane"> = {},
  ): Promise<unknown> {
    const leave = await (lane
      ? this.#enterRule(tenant, this.#lanes[lane], signal)
      : this.#gate.enter(tenant, signal));
    try {
      return await this.#pool.run(job, transfer, signal, stop);
    } finally {
      leave();
    }
  }

  /** Takes the first free thread: that of its lane, or a shared one. */
  async #enterRule(tenant: string, lane: QueryGate, signal: AbortSignal): Promise<() => void> {
    // It takes both if it can, so that rules alone start no further thread.
    const places = [lane.tryEnter(tenant), this.#gate.tryEnter(tenant)];
    if (!places.some(Boolean)) {
      const waiting = new AbortController();
      const either = AbortSignal.any([signal, waiting.signal]);
      const enter = async (gate: QueryGate): Promise<void> => {
        // The ruler limits its own concurrency.
        places.push(await gate.enter(tenant, either, true));
        waiting.abort(HAS_PLACE);
      };
      await Promise.allSettled([lane, this.#gate].map(enter));
      if (!waiting.signal.aborted) signal.throwIfAborted();
    }
    return () => {
      for (const leave of places) leave?.();
    };
  }

  /** For a job that reserves memory as it goes. If it has to wait, it gives up its thread and begins again. */
  runWithin<Job extends object>(
    tenant: string,
    first: Job,
    { share, signal, transferOf, ...how }: Within<Job>,
  ): Promise<unknown> {
    let job = first;
    return retryForMemory(share, async (admit) => {
      const memory = newMemoryLine();
      void serveMemoryLine(memory, admit);
      try {
        const result = await this.run(tenant, { ...job, memory }, transferOf(job), signal, how);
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

function newLane(): QueryGate {
  return new QueryGate({ concurrentMax: 1, waitingPerTenantMax: 0, waitingMax: 0 });
}
