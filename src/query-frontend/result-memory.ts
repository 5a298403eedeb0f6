/** The memory of the results that one query has yet to join: those of its splits and shards. */
import type { OpError } from "../base/errors.ts";
import { freeLargeBytes } from "../base/free-bytes.ts";
import type { MemoryAccount } from "../base/memory-budget.ts";
import { retryForMemory } from "../base/retry-for-memory.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";
import { finish, type Work } from "../base/work.ts";
import type { QueryResult } from "../query/service.ts";

export class ResultMemory {
  readonly #slicer: TimeSlicer | undefined;
  readonly #tenant: string;
  readonly #account: MemoryAccount | undefined;
  #bodies: readonly Uint8Array[] = [];
  #lastUse: Promise<unknown> | undefined;

  constructor(slicer: TimeSlicer | undefined, tenant: string, signal: AbortSignal) {
    this.#slicer = slicer;
    this.#tenant = tenant;
    this.#account = slicer?.open("splits", tenant, signal);
  }

  /** See MemoryAccount. */
  onEviction(evict: (reason: OpError) => void): void {
    this.#account?.onEviction(evict);
  }

  reserve(bytes: number): Promise<void> | undefined {
    return this.#account?.reserve(bytes);
  }

  release(bytes: number): void {
    this.#account?.release(bytes);
  }

  /** Reserves `copies` times the result. One without room is dropped, and `run` is called again once there is room. */
  async receive(run: () => Promise<QueryResult>, copies = 1): Promise<QueryResult> {
    return await retryForMemory(this.#account, async (admit) => {
      const result = await run();
      if (!admit(copies * result.body.length)) freeLargeBytes([result.body]);
      return result;
    });
  }

  /** The joined result is a response, so it is counted with those and waits for slow clients as they do. */
  async join<Result>(work: Work<Result>, signal: AbortSignal): Promise<Result> {
    if (this.#slicer === undefined) return finish(work);
    return await this.#slicer.withBudget(this.#tenant, signal, (budget) => budget.run(work));
  }

  /** Nothing reads `bodies` after `lastUse`, which may be after the query has ended. */
  freeAfter(lastUse: Promise<unknown>, bodies: readonly Uint8Array[]): void {
    this.#lastUse = lastUse;
    this.#bodies = bodies;
  }

  close(): void {
    const close = (): void => {
      freeLargeBytes(this.#bodies);
      this.#account?.close();
    };
    if (this.#lastUse === undefined) close();
    else void this.#lastUse.finally(close);
  }
}
