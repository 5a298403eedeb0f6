/**
 * Memory for pushes as decoded. Nothing in a body says reliably what it expands to, so work runs within an allowance that is reserved
 * first. Work that outgrows it stops before it has stored anything, and is repeated with more.
 */
import { OpError } from "../base/errors.ts";
import { type MemoryAccount, type MemoryBudget, UNCOUNTED_BYTES } from "../base/memory-budget.ts";
import { ProcessMemory } from "../base/process-memory.ts";
import { withId } from "./messages.ts";

/** Of the process's memory, for one push. */
export const PUSH_SHARE = 1 / 4;
/** A body, its decompressed form and its series may each take this much of an allowance. */
export const FORM_SHARE = 1 / 3;
/** Of what requests may hold now, for one push. */
const REQUESTS_SHARE = 3 / 4;
/** Of the process's memory. The shared kernel keeps buffers of up to 16 times the bodies that it has decoded. */
const QUICK_SHARE = 1 / 256;
const REPEAT_BYTES_MIN = 16 * 2 ** 20;
const REPEAT_FACTOR = 4;

export interface PushMemoryDependencies {
  /** Absent: there is no limit. */
  readonly memory?: ProcessMemory | undefined;
  /** Separate from that of bodies, which a slow sender can hold. */
  readonly decodedBudget?: MemoryBudget | undefined;
  /** Told the memory that a large push has left behind. Resolves when that may be used again. */
  readonly reclaim?: ((bytes: number) => Promise<void>) | undefined;
}

export interface Allowance {
  readonly bytes: number;
  /** Returns all but `bytes` to the budget. */
  keep(bytes: number): void;
}

/** The work needs more than its allowance, and has stored nothing. */
export class AllowanceExceeded extends Error {}

export class PushMemory {
  readonly #deps: PushMemoryDependencies;
  readonly #memory: ProcessMemory;

  constructor(deps: PushMemoryDependencies) {
    this.#deps = deps;
    this.#memory = deps.memory ?? new ProcessMemory();
  }

  /** For one push. It does not move, so that a push beyond it can be refused for good. */
  get bytesMax(): number {
    return Math.floor(this.#memory.limitBytes * PUSH_SHARE);
  }

  /** Of a body, before and after decompression. */
  get bodyBytesMax(): number {
    return Math.floor(this.bytesMax * FORM_SHARE);
  }

  /** Of a decompressed body that the shared kernel decodes. */
  get quickBytesMax(): number {
    return Math.floor(this.#memory.limitBytes * QUICK_SHARE);
  }

  /** Throws OpError "push-too-large" if no allowance is enough, and "push-instance-limit" if none can be had now. */
  async run<Result>(
    tenant: string,
    expectedBytes: number,
    work: (allowance: Allowance) => Promise<Result>,
  ): Promise<Result> {
    let account: MemoryAccount | undefined;
    const keep = (bytes: number): void => account?.release(Math.max(0, account.heldBytes - bytes));
    try {
      for (let wantedBytes = expectedBytes; ;) {
        let bytes = wantedBytes;
        const budget = this.#deps.decodedBudget;
        if (bytes > UNCOUNTED_BYTES) {
          const roomBytes = this.#memory.requestBytes * REQUESTS_SHARE;
          bytes = Math.floor(Math.min(bytes, this.bytesMax, roomBytes));
          account ??= budget?.open(tenant);
          // With half of the budget it runs alone among the large ones, and leaves the rest to ordinary pushes.
          const countedBytes = Math.floor(Math.min(bytes, (budget?.limitBytes ?? 0) / 2));
          const reserved = account?.reserve(Math.max(0, countedBytes - account.heldBytes));
          if (reserved !== undefined) await reserved;
        }
        try {
          return await work({ bytes, keep });
        } catch (error) {
          if (!(error instanceof AllowanceExceeded)) throw error;
          if (bytes >= Math.min(this.bytesMax, 2 ** 32)) throw this.tooLarge();
          if (bytes < wantedBytes) throw noRoom(bytes);
        } finally {
          if (bytes >= REPEAT_BYTES_MIN) await this.#deps.reclaim?.(bytes);
        }
        wantedBytes = Math.max(REPEAT_BYTES_MIN, REPEAT_FACTOR * bytes);
      }
    } finally {
      account?.close();
    }
  }

  tooLarge(): OpError {
    const bytes = Math.min(this.bytesMax, 2 ** 32);
    const text = `decoding the request takes more than the ${mib(bytes)} of memory that this process allows one push: send smaller batches, or give the process more memory`;
    return new OpError("push-too-large", withId(text, "push-memory"));
  }
}

function noRoom(bytes: number): OpError {
  const text = `decoding the request takes more than the ${mib(bytes)} of memory that are free for it now: retry, send smaller batches, or give the process more memory`;
  return new OpError("push-instance-limit", withId(text, "push-memory"));
}

function mib(bytes: number): string {
  return `${Math.floor(bytes / 2 ** 20)} MiB`;
}
