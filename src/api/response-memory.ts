/** Counts a response from its first part until it is sent. What it is made from exists already, so it cannot wait for room. */
import type { OpError } from "../base/errors.ts";
import type { MemoryAccount } from "../base/memory-budget.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";

export class ResponseMemory {
  readonly #account: MemoryAccount | undefined;
  #eviction: OpError | undefined;

  /** `evict`: see MemoryAccount. */
  constructor(slicer: TimeSlicer | undefined, tenant: string, evict: (reason: OpError) => void) {
    this.#account = slicer?.open("queries", tenant);
    this.#account?.onEviction((reason) => {
      this.#eviction = reason;
      this.close();
      evict(reason);
    });
  }

  /** For the work that writes the response. */
  reserve(bytes: number): Promise<void> | undefined {
    if (this.#eviction !== undefined) return Promise.reject(this.#eviction);
    this.#account?.charge(bytes);
    return undefined;
  }

  /** The finished response has so many bytes. Throws if it was evicted meanwhile. */
  set(bytes: number): void {
    if (this.#eviction !== undefined) throw this.#eviction;
    const moreBytes = bytes - (this.#account?.heldBytes() ?? 0);
    if (moreBytes > 0) this.#account?.charge(moreBytes);
    else this.#account?.release(-moreBytes);
  }

  close(): void {
    this.#account?.close();
  }
}
