/**
 * What the operating system would still give the process. The account (process-memory.ts) plans by what owners enter. Work in the
 * background also looks here, because it can shrink or give up, and because a start may find more data than the account would admit.
 */
import { OpError } from "./errors.ts";

/** With less, the next table that doubles or thread that starts may end the process. */
const EXHAUSTED_BYTES = 24 * 2 ** 20;
/** Of the limit: what optional work leaves to pushes and queries. */
const KEPT_SHARE = 1 / 10;
/** Of the limit: less garbage is not worth a collection. */
const GARBAGE_SHARE = 1 / 64;

export interface MemoryProbe {
  /** What the process holds and the system cannot take back. */
  usedBytes(): number;
  /** Collects this thread's garbage. */
  collect(): void;
}

const NO_PROBE: MemoryProbe = { usedBytes: () => 0, collect: () => undefined };

export class SpareMemory {
  readonly limitBytes: number;
  readonly #probe: MemoryProbe;
  /** The least that was in use since the last collection. */
  #leastBytes = 0;
  #droppedBytes = 0;

  constructor(limitBytes = Infinity, probe = NO_PROBE) {
    this.limitBytes = limitBytes;
    this.#probe = probe;
  }

  /** What optional work may take. Garbage is collected if that is less than `wantedBytes`. */
  bytes(wantedBytes = 0): number {
    const usableBytes = (1 - KEPT_SHARE) * this.limitBytes;
    return usableBytes - this.#usedBytes(usableBytes - wantedBytes);
  }

  get isShort(): boolean {
    return this.bytes() < 0;
  }

  /** Throws OpError "memory-full" if the process is about to be killed. `what`: "replay the write-ahead log". */
  mustAllow(what: string, cure: string): void {
    const usedBytesMax = this.limitBytes - EXHAUSTED_BYTES;
    const usedBytes = this.#usedBytes(usedBytesMax);
    if (usedBytes <= usedBytesMax) return;
    throw new OpError(
      "memory-full",
      `not enough memory to ${what}: the process uses ${mib(usedBytes)} of its ${mib(this.limitBytes)}. Nothing is lost. ${cure}`,
    );
  }

  /** Of memory that nothing refers to any more. The account takes it for free at once, and V8 might keep it for minutes. */
  noteDropped(bytes: number): void {
    this.#droppedBytes += bytes;
    if (this.#droppedBytes >= GARBAGE_SHARE * this.limitBytes) this.#collect();
  }

  #usedBytes(collectsAboveBytes: number): number {
    const usedBytes = this.#probe.usedBytes();
    this.#leastBytes = Math.min(this.#leastBytes, usedBytes);
    const hasGrown = usedBytes - this.#leastBytes >= GARBAGE_SHARE * this.limitBytes;
    return usedBytes > collectsAboveBytes && hasGrown ? this.#collect() : usedBytes;
  }

  #collect(): number {
    this.#probe.collect();
    this.#droppedBytes = 0;
    this.#leastBytes = this.#probe.usedBytes();
    return this.#leastBytes;
  }
}

export const UNLIMITED_MEMORY = new SpareMemory();

export function mib(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}
