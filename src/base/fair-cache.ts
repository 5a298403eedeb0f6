import type { Evictable, ProcessMemory } from "./process-memory.ts";

interface Entry<Value> {
  readonly value: Value;
  readonly sizeBytes: number;
}

interface Share<Value> {
  /** The least recently used comes first. */
  readonly entries: Map<string, Entry<Value>>;
  sizeBytes: number;
}

const SHARE_BYTES = 512;
const ENTRY_BYTES = 128;

/** A cache in the memory account that evicts from the tenant that holds the most, so that each can keep an equal share. */
export class FairCache<Value> implements Evictable {
  calculatedSize = 0;
  readonly #sizeMaxBytes: number;
  readonly #memory: ProcessMemory | undefined;
  readonly #shares = new Map<string, Share<Value>>();

  constructor(sizeMaxBytes: number, memory: ProcessMemory | undefined) {
    this.#sizeMaxBytes = sizeMaxBytes;
    this.#memory = memory;
    memory?.watchCache(this);
  }

  get(tenant: string, key: string): Value | undefined {
    const entries = this.#shares.get(tenant)?.entries;
    const entry = entries?.get(key);
    if (entries === undefined || entry === undefined) return undefined;
    entries.delete(key);
    entries.set(key, entry);
    return entry.value;
  }

  set(tenant: string, key: string, value: Value, valueBytes: number): void {
    let share = this.#shares.get(tenant);
    if (share === undefined) {
      share = { entries: new Map(), sizeBytes: 0 };
      // The name may be a slice of a long header.
      this.#shares.set(structuredClone(tenant), share);
      this.#add(share, SHARE_BYTES);
    }
    const sizeBytes = ENTRY_BYTES + 2 * key.length + valueBytes;
    this.#add(share, sizeBytes - (share.entries.get(key)?.sizeBytes ?? 0));
    share.entries.delete(key);
    share.entries.set(key, { value, sizeBytes });
    while (this.calculatedSize > this.#sizeMaxBytes) this.pop();
    this.#memory?.trimCaches();
  }

  pop(): void {
    let largest: [string, Share<Value>] | undefined;
    for (const one of this.#shares)
      if (one[1].sizeBytes > (largest?.[1].sizeBytes ?? 0)) largest = one;
    if (largest === undefined) return;
    const [tenant, share] = largest;
    const [key, { sizeBytes }] = share.entries.entries().next().value!;
    share.entries.delete(key);
    this.#add(share, -sizeBytes);
    if (share.entries.size > 0) return;
    this.#shares.delete(tenant);
    this.calculatedSize -= SHARE_BYTES;
  }

  #add(share: Share<Value>, bytes: number): void {
    share.sizeBytes += bytes;
    this.calculatedSize += bytes;
  }
}
