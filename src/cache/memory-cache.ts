import { LRUCache } from "lru-cache";
import type { Clock } from "../base/clock.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { Cache } from "./cache.ts";

export interface MemoryCacheOptions {
  /** Keys and values together. */
  readonly sizeMaxBytes: number;
}

/** What an entry takes besides its bytes: the key, the table's slots, the array's head. */
const ENTRY_BYTES = 200;

/** The least recently used go first. */
export class MemoryCache implements Cache {
  readonly #entries: LRUCache<string, Uint8Array>;
  readonly #memory: ProcessMemory | undefined;

  constructor({ sizeMaxBytes }: MemoryCacheOptions, clock: Clock, memory?: ProcessMemory) {
    this.#entries = new LRUCache({
      maxSize: sizeMaxBytes,
      sizeCalculation: (value, key) => value.length + key.length + ENTRY_BYTES,
      perf: { now: () => clock.monotonicMs() },
      // The clock is asked at each look: it costs some nanoseconds, and leaves no timer behind.
      ttlResolution: 0,
    });
    this.#memory = memory;
    memory?.watchCache(this.#entries);
  }

  get sizeBytes(): number {
    return this.#entries.calculatedSize;
  }

  get count(): number {
    return this.#entries.size;
  }

  get(keys: readonly string[]): Promise<(Uint8Array | undefined)[]> {
    return Promise.resolve(keys.map((key) => this.#entries.get(key)));
  }

  set(key: string, value: Uint8Array, ttlMs: number): void {
    this.#entries.set(key, value, { ttl: ttlMs });
    this.#memory?.trimCaches();
  }

  async close(): Promise<void> {
    this.#entries.clear();
  }
}
