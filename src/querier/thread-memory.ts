/** How a query thread reserves memory. A busy thread hears no messages, so it asks the main thread through shared memory. */
import { OpError } from "../base/errors.ts";
import type { Admit } from "../base/retry-for-memory.ts";

/** A state, and the KiB that the thread wants in all. */
export type MemoryLine = Int32Array<SharedArrayBuffer>;

/** In place of a result. The job's buffers come back with it. */
export interface ReturnedJob {
  readonly returned: object;
}

const [STATE, WANTED_KIB] = [0, 1];
const [GRANTED, ASKED, CLOSED] = [0, 1, 2];

/** Of each thread, so that small queries never wait. */
const FREE_BYTES = 2 ** 20;
/** Each request costs a turn of the main thread, so it is for more than is needed: double at first, later an eighth more. */
const DOUBLED_BYTES_MAX = 4 * 2 ** 20;
const AHEAD = 1 / 8;

export function newMemoryLine(): MemoryLine {
  return new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
}

/** On the main thread, until the line is closed. */
export async function serveMemoryLine(line: MemoryLine, admit: Admit): Promise<void> {
  for (;;) {
    await Atomics.waitAsync(line, STATE, GRANTED).value;
    const state = Atomics.load(line, STATE);
    if (state === GRANTED) continue;
    if (state === CLOSED || !admit(1024 * Atomics.load(line, WANTED_KIB))) break;
    Atomics.store(line, STATE, GRANTED);
    Atomics.notify(line, STATE);
  }
  closeMemoryLine(line);
}

export function closeMemoryLine(line: MemoryLine): void {
  Atomics.store(line, STATE, CLOSED);
  Atomics.notify(line, STATE);
}

/** In the query thread, for one job. */
export class ThreadMemory {
  /** If so, the job's result is void. */
  isRefused = false;
  readonly #line: MemoryLine | undefined;
  #grantedBytes = FREE_BYTES;
  readonly #onGrant: (totalBytes: number, moreBytes: number) => void;

  /** `onGrant` may throw to end the job. */
  constructor(
    line: MemoryLine | undefined,
    onGrant: (totalBytes: number, moreBytes: number) => void,
  ) {
    this.#onGrant = onGrant;
    this.#line = line;
  }

  get grantedBytes(): number {
    return this.#grantedBytes;
  }

  /** Throws if the job may not have so many bytes now. */
  readonly reserve = (totalBytes: number): void => {
    const line = this.#line;
    if (totalBytes <= this.#grantedBytes || line === undefined) return;
    const aheadBytes = Math.max(Math.min(totalBytes, DOUBLED_BYTES_MAX), totalBytes * AHEAD);
    const wantedKib = Math.min(Math.ceil((totalBytes + aheadBytes) / 1024), 2 ** 31 - 1);
    Atomics.store(line, WANTED_KIB, wantedKib);
    Atomics.compareExchange(line, STATE, GRANTED, ASKED);
    Atomics.notify(line, STATE);
    while (Atomics.load(line, STATE) === ASKED) Atomics.wait(line, STATE, ASKED);
    this.isRefused = Atomics.load(line, STATE) === CLOSED;
    if (this.isRefused) throw new OpError("canceled", "the query has to wait for memory");
    this.#onGrant(1024 * wantedKib, 1024 * wantedKib - this.#grantedBytes);
    this.#grantedBytes = 1024 * wantedKib;
  };
}
