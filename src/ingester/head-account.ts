/** What one tenant of an ingester has in the account of memory (decision 38). */
import type { Holding, ProcessMemory } from "../base/process-memory.ts";
import type { Head } from "../tsdb/head/head.ts";
import type { Tenant } from "./tenants.ts";

/** An empty head with its WebAssembly instance and page tables, and what the other components keep for a tenant. */
export const TENANT_BYTES = 80 * 1024;
/** What a kernel allocates for its first series. The system provides those pages only as they fill, and `TENANT_BYTES` has the rest. */
const FIRST_BYTES = 152 * 1024;
/** A series counts as no less: half for itself with ordinary labels, and half for the samples that it is going to get. */
export const SERIES_BYTES = 448;
/** The room for samples that a series with long labels keeps after an early cut. */
const SAMPLES_BYTES = 160;

export class HeadAccount {
  readonly #tenant: Holding;
  readonly #head: Holding;
  readonly #blocks: Holding;
  #seriesCount = 0;
  #floorBytes = 0;
  /** The head's size at the start, or after its last early cut: another cut would not make it smaller. */
  #settledBytes: number | undefined;

  constructor(memory: ProcessMemory, tenant: string) {
    this.#tenant = memory.hold("tenants", tenant);
    this.#head = memory.hold("heads", tenant);
    this.#blocks = memory.hold("block-indexes", tenant);
    this.#tenant.set(TENANT_BYTES);
  }

  get headBytes(): number {
    return this.#head.bytes;
  }

  /** What the head counts as when its samples have gone into a block. */
  get floorBytes(): number {
    return this.#floorBytes;
  }

  /** Whether its samples have taken more than was set aside for them. */
  get hasOutgrown(): boolean {
    return this.#head.bytes > Math.max(this.#floorBytes, this.#settledBytes ?? 0);
  }

  enterHead({ head }: Tenant): void {
    this.#tenant.set(TENANT_BYTES);
    const [before, now] = [this.#seriesCount, head.seriesCount];
    if (now < before) this.#floorBytes *= now / before;
    else this.#floorBytes += SERIES_BYTES * (now - before);
    this.#seriesCount = now;
    this.#head.set(Math.max(Math.ceil(this.#floorBytes), residentBytes(head)));
  }

  enterAll(tenant: Tenant): void {
    this.enterHead(tenant);
    this.#blocks.set(tenant.blocks.memoryBytes);
    this.#settledBytes = Math.min(this.#settledBytes ?? Infinity, this.#head.bytes);
  }

  /** After a cut of all samples, what is left shows what the series themselves take. `beforeBytes`: `headBytes` before it. */
  enterEmptied(tenant: Tenant, beforeBytes: number): void {
    const { head } = tenant;
    this.#seriesCount = head.seriesCount;
    const wantedBytes = residentBytes(head) + SAMPLES_BYTES * head.seriesCount;
    // If the head could not be rebuilt, it has room inside, and must not get more with each cut.
    this.#floorBytes = Math.max(
      SERIES_BYTES * head.seriesCount,
      Math.min(beforeBytes, wantedBytes),
    );
    this.#settledBytes = undefined;
    this.enterAll(tenant);
  }

  close(): void {
    for (const holding of [this.#tenant, this.#head, this.#blocks]) holding.set(0);
  }
}

function residentBytes(head: Head): number {
  return Math.max(0, head.memoryBytes - FIRST_BYTES);
}
