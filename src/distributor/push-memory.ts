/**
 * Memory for pushes as decoded. Nothing in a body says reliably what it expands to, so work runs within an allowance that is reserved
 * first. Work that outgrows it stops before it has stored anything, and is repeated with more.
 */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { type MemoryAccount, type MemoryBudget, UNCOUNTED_BYTES } from "../base/memory-budget.ts";
import { ProcessMemory } from "../base/process-memory.ts";
import { sparseLru } from "../base/sparse-lru.ts";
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
/** A sender's other pushes wait no longer behind one that lasting data leaves no room for. Early cuts have had their time by then. */
export const RETRIES_MINUTES_MAX = 10;
/** Longer than a sender's backoff. A refusal after such a pause begins a new wait. */
const PAUSE_MS = 5 * 60_000;
const WAITING_TENANTS_MAX = 1000;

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

/** A tenant's pushes have needed more than `bytes`, and could not have it. */
interface Wait {
  readonly sinceMs: number;
  readonly lastMs: number;
  readonly bytes: number;
}

/** The work needs more than its allowance, and has stored nothing. */
export class AllowanceExceeded extends Error {}

export class PushMemory {
  readonly #deps: PushMemoryDependencies;
  readonly #clock: Clock;
  readonly #memory: ProcessMemory;
  readonly #waits = sparseLru<Wait>(WAITING_TENANTS_MAX);

  constructor(deps: PushMemoryDependencies, clock: Clock) {
    this.#clock = clock;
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

  /** Throws OpError "push-too-large" if no allowance is enough or none has been for long, and "memory-full" if none is now. */
  async run<Result>(
    tenant: string,
    expectedBytes: number,
    work: (allowance: Allowance) => Promise<Result>,
  ): Promise<Result> {
    let account: MemoryAccount | undefined;
    const keep = (bytes: number): void =>
      account?.release(Math.max(0, account.heldBytes() - bytes));
    try {
      for (let wantedBytes = expectedBytes, hasTrimmed = false; ;) {
        let bytes = wantedBytes;
        const budget = this.#deps.decodedBudget;
        if (bytes > UNCOUNTED_BYTES) {
          bytes = Math.floor(Math.min(bytes, this.bytesMax, this.#roomBytes));
          account ??= budget?.open(tenant);
          // With half of the budget it runs alone among the large ones, and leaves the rest to ordinary pushes.
          const countedBytes = Math.floor(Math.min(bytes, (budget?.limitBytes ?? 0) / 2));
          const reserved = account?.reserve(Math.max(0, countedBytes - account.heldBytes()));
          if (reserved !== undefined) await reserved;
        }
        try {
          const result = await work({ bytes, keep });
          if (bytes > (this.#waits.get(tenant)?.bytes ?? Infinity)) this.#waits.delete(tenant);
          return result;
        } catch (error) {
          if (!(error instanceof AllowanceExceeded)) throw error;
          if (bytes >= Math.min(this.bytesMax, 2 ** 32)) throw this.tooLarge();
          if (bytes < wantedBytes) {
            // One byte more makes up for rounding.
            this.#memory.trimCaches(Math.min(wantedBytes, this.bytesMax) / REQUESTS_SHARE + 1);
            if (hasTrimmed || this.#roomBytes <= bytes) throw this.#noRoom(tenant, bytes);
            hasTrimmed = true;
            continue;
          }
        } finally {
          if (bytes >= REPEAT_BYTES_MIN) await this.#deps.reclaim?.(bytes);
        }
        wantedBytes = Math.max(REPEAT_BYTES_MIN, REPEAT_FACTOR * bytes);
      }
    } finally {
      account?.close();
    }
  }

  get #roomBytes(): number {
    return Math.floor(this.#memory.requestBytes * REQUESTS_SHARE);
  }

  #noRoom(tenant: string, bytes: number): OpError {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#waits.get(tenant);
    const sinceMs = last !== undefined && nowMs - last.lastMs < PAUSE_MS ? last.sinceMs : nowMs;
    this.#waits.set(tenant, { sinceMs, lastMs: nowMs, bytes });
    const what = `decoding the request takes more than the ${mib(bytes)} of memory that`;
    const cure = "send smaller batches, or give the process more memory";
    if (nowMs - sinceMs < RETRIES_MINUTES_MAX * 60_000) {
      const text = `${what} are free for it now: retry, ${cure}`;
      return new OpError("memory-full", withId(text, "push-memory"));
    }
    const text = `${what} lasting data has left for it for ${RETRIES_MINUTES_MAX} minutes, and nothing of it is stored: ${cure}`;
    return new OpError("push-too-large", withId(text, "push-memory"));
  }

  tooLarge(): OpError {
    const bytes = Math.min(this.bytesMax, 2 ** 32);
    const text = `decoding the request takes more than the ${mib(bytes)} of memory that this process allows one push: send smaller batches, or give the process more memory`;
    return new OpError("push-too-large", withId(text, "push-memory"));
  }
}

function mib(bytes: number): string {
  return `${Math.floor(bytes / 2 ** 20)} MiB`;
}
