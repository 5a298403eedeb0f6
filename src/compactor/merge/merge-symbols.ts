import { Buffer } from "node:buffer";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";

const BATCH_SIZE = 4096;
const BATCH_BYTES = 2 ** 20;

/** The symbols of all sources in byte order, each once. */
export async function* mergeSymbols(
  sources: readonly SeriesSource[],
): AsyncGenerator<readonly Uint8Array[]> {
  const heads = sources.map((source) => new SymbolHead(source));
  const open: SymbolHead[] = [];
  try {
    for (const head of heads) if (await head.nextBatch()) open.push(head);
    let batch: Uint8Array[] = [];
    let sizeBytes = 0;
    while (open.length > 0) {
      const least = leastOf(open);
      batch.push(least);
      sizeBytes += least.length;
      for (let i = open.length - 1; i >= 0; i--) {
        const head = open[i] as SymbolHead;
        if (compare(head.text, least) !== 0) continue;
        if (!head.advance() && !(await head.nextBatch())) open.splice(i, 1);
      }
      if (batch.length < BATCH_SIZE && sizeBytes < BATCH_BYTES) continue;
      yield batch;
      batch = [];
      sizeBytes = 0;
    }
    if (batch.length > 0) yield batch;
  } finally {
    for (const head of heads) await head.close();
  }
}

function leastOf(heads: readonly SymbolHead[]): Uint8Array {
  let least = (heads[0] as SymbolHead).text;
  for (let i = 1; i < heads.length; i++) {
    const { text } = heads[i] as SymbolHead;
    if (compare(text, least) < 0) least = text;
  }
  return least;
}

function compare(left: Uint8Array, right: Uint8Array): number {
  // Most are told apart, or are the same length and short, within a few bytes.
  const length = Math.min(left.length, right.length, 16);
  for (let i = 0; i < length; i++) {
    const order = (left[i] as number) - (right[i] as number);
    if (order !== 0) return order;
  }
  return length < 16 ? left.length - right.length : Buffer.compare(left, right);
}

class SymbolHead {
  readonly #batches: AsyncIterator<readonly Uint8Array[]>;
  #batch: readonly Uint8Array[] = [];
  #at = 0;

  constructor(source: SeriesSource) {
    this.#batches = source.symbols()[Symbol.asyncIterator]();
  }

  get text(): Uint8Array {
    return this.#batch[this.#at] as Uint8Array;
  }

  advance(): boolean {
    return ++this.#at < this.#batch.length;
  }

  async nextBatch(): Promise<boolean> {
    for (;;) {
      const next = await this.#batches.next();
      if (next.done === true) return false;
      this.#batch = next.value;
      this.#at = 0;
      if (this.#batch.length > 0) return true;
    }
  }

  async close(): Promise<void> {
    await this.#batches.return?.();
  }
}
