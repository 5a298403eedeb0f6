/**
 * Worker threads for work that takes milliseconds, on piscina.
 *
 * Threads start when there is work, and end when they are idle: only that frees their heap and their Wasm memory.
 *
 * JavaScript cannot be interrupted, so an aborted job takes its thread with it, and a new one needs hundreds of milliseconds to be
 * as fast. A job that looks at its stop flag now and then has a moment to end by itself.
 *
 * The job's file exports a default function (job) => result. What is in `transfer` moves without a copy and is
 * empty here afterwards; a worker moves its own buffers out with piscina's `move`.
 */
import { availableParallelism } from "node:os";
import { Piscina } from "piscina";
import { OpError } from "../base/errors.ts";
import { raiseStop, type StopFlag } from "../base/stop-flag.ts";
import { memoryBytes } from "./process-limits.ts";
import { heapIsFull } from "./thread-heap.ts";
import { leaveDeletedDirectory } from "./working-directory.ts";

export interface WorkerPool {
  /** Rejects with the signal's reason when it aborts, and with what the worker threw when it throws. */
  run(
    job: unknown,
    transfer: readonly ArrayBuffer[],
    signal: AbortSignal,
    stop?: StopFlag,
  ): Promise<unknown>;
  readonly threadCount: number;
  /** Threads with a job, also one that nobody waits for any more. */
  readonly busyCount: number;
  /** Jobs that wait for a thread. */
  readonly queueLength: number;
  /** Running jobs are killed. */
  close(): Promise<void>;
}

export interface WorkerPoolOptions {
  readonly file: URL;
  readonly threads: number;
  /** More of them if the memory allows, which `threadCount` does not report. */
  readonly spareThreads?: number;
  /** Jobs that may wait; more are refused with OpError "too-many-requests". */
  readonly queueMax: number;
  /** A thread ends when it has had no job for so long. */
  readonly idleMs?: number;
  /** What a job with a stop flag has to end by itself. */
  readonly stopGraceMs?: number;
}

const STOP_GRACE_MS = 50;
/** Longer than the usual interval of rules and dashboards. */
const IDLE_MS = 90_000;
/** A thread takes 50 MiB before its query does. */
const MEMORY_PER_THREAD_BYTES = 256 * 2 ** 20;

/** Below 48 MiB, the labels of 10,000 series reach the old generation, which costs CPU. */
function youngMaxMib(): number {
  return Math.min(48, Math.max(3, Math.floor(memoryBytes() / 2 ** 20 / 64)));
}

/**
 * One core is left to the main thread, which serves the writes. Two threads if the memory allows, so that one heavy
 * query cannot hold up everybody's light ones; at most eight, because one main thread cannot feed more
 * (to use more cores, run more processes).
 */
export function defaultQueryThreads(cores = availableParallelism(), bytes = memoryBytes()): number {
  return Math.min(8, threadsInMemory(bytes), Math.max(2, cores - 1));
}

function threadsInMemory(bytes: number): number {
  return Math.max(1, Math.floor(bytes / MEMORY_PER_THREAD_BYTES));
}

export function openWorkerPool(options: WorkerPoolOptions): WorkerPool {
  return new PiscinaPool(options);
}

/**
 * The queue is ours: piscina's does not bound tasks that can be aborted (they go to a list of their own), so it is
 * given a job only when a thread is free for it.
 */
class PiscinaPool implements WorkerPool {
  readonly #options: WorkerPoolOptions;
  readonly #queueMax: number;
  readonly #stopGraceMs: number;
  readonly #jobsMax: number;
  readonly #waiting = new Set<() => void>();
  #pool: Piscina | undefined;
  #running = 0;
  #closed = false;
  readonly threadCount: number;

  constructor(options: WorkerPoolOptions) {
    this.#options = options;
    this.threadCount = options.threads;
    this.#jobsMax = Math.max(
      options.threads,
      Math.min(options.threads + (options.spareThreads ?? 0), threadsInMemory(memoryBytes())),
    );
    this.#queueMax = options.queueMax;
    this.#stopGraceMs = options.stopGraceMs ?? STOP_GRACE_MS;
  }

  #open(): Piscina {
    const options = this.#options;
    const pool = new Piscina({
      filename: new URL("./pool-thread.ts", import.meta.url).href,
      workerData: options.file.href,
      minThreads: 0,
      maxThreads: this.#jobsMax,
      idleTimeout: options.idleMs ?? IDLE_MS,
      resourceLimits: { maxYoungGenerationSizeMb: youngMaxMib() },
      // One job a thread: an abort kills the thread, and may not take a neighbour along.
      concurrentTasksPerWorker: 1,
    });
    // A thread that dies without a job (while it starts, or by a late error) is replaced by the pool; a job's own
    // failure comes out of its promise. Without a listener Node would end the process.
    pool.on("error", () => {});
    return pool;
  }

  async run(
    job: unknown,
    transfer: readonly ArrayBuffer[],
    signal: AbortSignal,
    stop?: StopFlag,
  ): Promise<unknown> {
    signal.throwIfAborted();
    // Any job may start a thread.
    leaveDeletedDirectory();
    if (this.#running < this.#jobsMax) this.#running++;
    else await this.#wait(signal);
    const { promise: aborted, reject } = Promise.withResolvers<never>();
    const kill = new AbortController();
    let grace: NodeJS.Timeout | undefined;
    const abort = (): void => {
      reject(signal.reason as Error);
      if (stop === undefined) return kill.abort();
      raiseStop(stop);
      grace = setTimeout(() => kill.abort(), this.#stopGraceMs);
    };
    signal.addEventListener("abort", abort, { once: true });
    if (signal.aborted) abort();
    const work = this.#work(job, transfer, kill.signal).finally(() => {
      signal.removeEventListener("abort", abort);
      clearTimeout(grace);
    });
    // Whoever has aborted does not wait for the thread; the next job does.
    return Promise.race([aborted, work]);
  }

  async #work(
    job: unknown,
    transfer: readonly ArrayBuffer[],
    signal: AbortSignal,
  ): Promise<unknown> {
    try {
      if (this.#closed) throw new OpError("stopping", "the query workers are shutting down");
      const options = { transferList: [...transfer], signal };
      const task = { job };
      this.#pool ??= this.#open();
      const box = (await this.#pool.run(task, options)) as { result: unknown };
      const { result } = box;
      // Piscina's tasks, with all they refer to, survive until a major GC. Large results would bring one on every second.
      task.job = box.result = undefined;
      options.transferList.length = 0;
      return result;
    } catch (error) {
      throw explained(error);
    } finally {
      this.#running--;
      for (const admit of this.#waiting) {
        admit();
        break;
      }
    }
  }

  #wait(signal: AbortSignal): Promise<void> {
    if (this.#waiting.size >= this.#queueMax) {
      throw new OpError(
        "too-many-requests",
        `too many outstanding requests: ${this.#waiting.size} jobs are waiting for a thread; retry later`,
      );
    }
    return new Promise((resolve, reject) => {
      const admit = (): void => {
        signal.removeEventListener("abort", abort);
        this.#waiting.delete(admit);
        this.#running++;
        resolve();
      };
      const abort = (): void => {
        this.#waiting.delete(admit);
        reject(signal.reason as Error);
      };
      signal.addEventListener("abort", abort, { once: true });
      this.#waiting.add(admit);
    });
  }

  get busyCount(): number {
    return this.#running;
  }

  get queueLength(): number {
    return this.#waiting.size;
  }

  /** Jobs that still wait are refused one by one as the killed ones give up their threads. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#pool?.destroy();
  }
}

function explained(error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  if ("code" in error && error.code === "ERR_WORKER_OUT_OF_MEMORY") {
    return heapIsFull(error);
  }
  return error;
}
