/**
 * Worker threads for work that takes milliseconds.
 *
 * Threads start when there is work, and end when they are idle: only that frees their heap and their Wasm memory.
 *
 * JavaScript cannot be interrupted, so an aborted job takes its thread with it, and a new one needs hundreds of milliseconds to be
 * as fast. A job that looks at its stop flag now and then has a moment to end by itself.
 *
 * The job's file exports a default function (job) => result. What is in `transfer` moves without a copy and is
 * empty here afterwards; a worker moves its own buffers out by returning a `Moved`.
 */
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { OpError } from "../base/errors.ts";
import { QueryGate } from "../base/query-gate.ts";
import { raiseStop, type StopFlag } from "../base/stop-flag.ts";
import type { Outcome } from "./pool-thread.ts";
import { memoryBytes } from "./process-limits.ts";
import { heapIsFull } from "./thread-heap.ts";
import { leaveDeletedDirectory } from "./working-directory.ts";

type OnStart = (interrupt: (reason: unknown) => void) => void;

export interface WorkerPool {
  /**
   * Rejects with the signal's reason when it aborts, and with what the worker threw when it throws. `onStart` is called when the job
   * reaches its thread, with a function that ends it as an abort would.
   */
  run(
    job: unknown,
    transfer: readonly ArrayBuffer[],
    signal: AbortSignal,
    stop?: StopFlag,
    onStart?: OnStart,
  ): Promise<unknown>;
  readonly threadCount: number;
  /** With the spare ones. */
  readonly threadsMax: number;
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
  /** More of them if the memory allows, which `threadCount` does not report. Such a pool may always have two threads. */
  readonly spareThreads?: number;
  /** Jobs that may wait; more are refused with OpError "too-many-requests". */
  readonly queueMax: number;
  /** A thread ends when it has had no job for so long. */
  readonly idleMs?: number;
  /** What a job with a stop flag has to end by itself. */
  readonly stopGraceMs?: number;
}

/** A path, by which the binary finds its embedded copy. */
const THREAD_FILE = fileURLToPath(new URL("./pool-thread.ts", import.meta.url));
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
  return new ThreadPool(options);
}

interface Thread {
  readonly worker: Worker;
  /** Set while it has a job, which is sent only once the thread has started. */
  settle?: ((outcome: Outcome | "started") => void) | undefined;
  hasStarted: boolean;
  readonly idleTimer: NodeJS.Timeout;
}

/** One job a thread: an abort kills the thread, and may not take a neighbour along. */
class ThreadPool implements WorkerPool {
  readonly #options: WorkerPoolOptions;
  readonly #gate: QueryGate;
  /** The oldest free one gets the next job, so that the others become idle. */
  readonly #threads = new Set<Thread>();
  #closed = false;
  readonly threadCount: number;
  readonly threadsMax: number;

  constructor(options: WorkerPoolOptions) {
    this.#options = options;
    this.threadCount = options.threads;
    const { threads, spareThreads = 0 } = options;
    const fitting = Math.max(2, threadsInMemory(memoryBytes()));
    this.threadsMax = Math.max(threads, Math.min(threads + spareThreads, fitting));
    this.#gate = new QueryGate({
      concurrentMax: this.threadsMax,
      waitingPerTenantMax: Infinity,
      waitingMax: Infinity,
    });
  }

  #freeThread(): Thread {
    if (this.#closed) throw stopping();
    for (const thread of this.#threads) if (thread.settle === undefined) return thread;
    leaveDeletedDirectory();
    const worker = new Worker(THREAD_FILE, {
      workerData: this.#options.file.href,
      resourceLimits: { maxYoungGenerationSizeMb: youngMaxMib() },
    });
    const idleTimer = setTimeout(() => {
      if (thread.settle === undefined) void this.#end(thread);
    }, this.#options.idleMs ?? IDLE_MS).unref();
    const thread: Thread = { worker, idleTimer, hasStarted: false };
    const fail = (error: unknown): void => void this.#end(thread, explained(error));
    worker.once("message", () => (thread.hasStarted = true));
    worker.on("message", (outcome: Outcome | "started") => thread.settle?.(outcome));
    worker.on("error", fail).on("messageerror", fail);
    worker.on("exit", (code) => fail(new Error(`a worker thread exited with code ${code}`)));
    this.#threads.add(thread);
    return thread;
  }

  async #end(thread: Thread, error?: unknown): Promise<void> {
    if (!this.#threads.delete(thread)) return;
    clearTimeout(thread.idleTimer);
    thread.settle?.({ error });
    await thread.worker.terminate();
  }

  async run(
    job: unknown,
    transfer: readonly ArrayBuffer[],
    signal: AbortSignal,
    stop?: StopFlag,
    onStart?: OnStart,
  ): Promise<unknown> {
    signal.throwIfAborted();
    const leave = this.#gate.tryEnter("") ?? (await this.#wait(signal));
    let thread: Thread;
    try {
      signal.throwIfAborted();
      thread = this.#freeThread();
    } catch (error) {
      leave();
      throw error;
    }
    const { promise, resolve, reject } = Promise.withResolvers();
    const send = (): void => {
      try {
        thread.worker.postMessage(job, transfer);
      } catch (error) {
        return thread.settle?.({ error });
      }
      onStart?.(interrupt);
    };
    let grace: NodeJS.Timeout | undefined;
    // Whoever has aborted does not wait for the thread; the next job does.
    const interrupt = (reason: unknown): void => {
      // The thread may have another job by now.
      if (thread.settle !== settle || grace !== undefined) return;
      reject(reason);
      // A starting thread is kept, or a client with a short timeout would never get an answer.
      if (!thread.hasStarted) return thread.settle?.({ error: reason });
      if (stop === undefined) return void this.#end(thread);
      raiseStop(stop);
      grace = setTimeout(() => void this.#end(thread), this.#options.stopGraceMs ?? STOP_GRACE_MS);
    };
    const abort = (): void => interrupt(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    thread.worker.ref();
    const settle = (outcome: Outcome | "started"): void => {
      if (outcome === "started") return send();
      signal.removeEventListener("abort", abort);
      clearTimeout(grace);
      thread.settle = undefined;
      thread.worker.unref();
      thread.idleTimer.refresh();
      if ("error" in outcome) reject(outcome.error);
      else resolve(outcome.result);
      leave();
    };
    thread.settle = settle;
    if (thread.hasStarted) send();
    return promise;
  }

  #wait(signal: AbortSignal): Promise<() => void> {
    if (this.queueLength < this.#options.queueMax) return this.#gate.enter("", signal);
    throw new OpError(
      "too-many-requests",
      `too many outstanding requests: ${this.queueLength} jobs are waiting for a thread; retry later`,
    );
  }

  get busyCount(): number {
    return this.#gate.runningCount;
  }

  get queueLength(): number {
    return this.#gate.waitingCount;
  }

  /** Jobs that still wait are refused one by one as the killed ones give up their threads. */
  async close(): Promise<void> {
    this.#closed = true;
    await Promise.all([...this.#threads].map((thread) => this.#end(thread, stopping())));
  }
}

function stopping(): OpError {
  return new OpError("stopping", "the query workers are shutting down");
}

function explained(error: unknown): unknown {
  const isFull =
    error instanceof Error && "code" in error && error.code === "ERR_WORKER_OUT_OF_MEMORY";
  return isFull ? heapIsFull(error) : error;
}
