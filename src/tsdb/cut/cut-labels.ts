import { assert, must } from "../../base/assert.ts";
import { countsToStarts, type SortedTexts, sortTexts, type Texts } from "./sort-texts.ts";

/** Kind 1 of docs/internals/formats/wal-records.md. */
const ENTRY_PAIR = 1;

/**
 * The texts of a cut's labels in byte order, and the places of its label pairs in the order of (name, value): series compare as
 * their lists of places do.
 */
export interface CutLabels {
  readonly symbolBytes: Uint8Array;
  readonly symbolOffsets: Uint32Array;
  /** By pair id. */
  readonly placeOfPair: Uint32Array;
  /** By place: the symbols of name and value. */
  readonly names: Uint32Array;
  readonly values: Uint32Array;
}

/** Text 2i is the name of the pair ids[i], text 2i + 1 its value. */
interface Pairs extends Texts {
  readonly ids: Uint32Array;
}

/** From the entries that a head exports (`CutPiece.pairs`). */
export function sortCutLabels(entries: readonly Uint8Array[]): CutLabels {
  const pairs = readPairs(entries);
  const sorted = sortTexts(pairs);
  const { symbolOf, ...symbols } = makeSymbols(pairs, sorted);
  const { ids } = pairs;
  // A counting sort by name, fed in the order of the values.
  const nextPlace = new Uint32Array(symbols.symbolOffsets.length);
  for (let text = 0; text < symbolOf.length; text += 2) {
    const name = symbolOf[text] as number;
    nextPlace[name] = (nextPlace[name] as number) + 1;
  }
  countsToStarts(nextPlace, 0);
  const names = new Uint32Array(ids.length);
  const values = new Uint32Array(ids.length);
  const placeOfPair = new Uint32Array(ids.reduce((most, id) => Math.max(most, id + 1), 0));
  for (const text of sorted.order) {
    if (text % 2 === 0) continue;
    const name = symbolOf[text - 1] as number;
    const place = nextPlace[name] as number;
    nextPlace[name] = place + 1;
    names[place] = name;
    values[place] = symbolOf[text] as number;
    placeOfPair[ids[text >>> 1] as number] = place;
  }
  return { ...symbols, placeOfPair, names, values };
}

function makeSymbols(
  { buffers, bufferOf, starts, lengths }: Texts,
  { order, isRepeat }: SortedTexts,
): Pick<CutLabels, "symbolBytes" | "symbolOffsets"> & { readonly symbolOf: Uint32Array } {
  let [count, sizeBytes] = [0, 0];
  for (let i = 0; i < order.length; i++) {
    if (isRepeat[i] === 1) continue;
    count++;
    sizeBytes += lengths[order[i] as number] as number;
  }
  // Each text is in the head's memory, so together they have less than 4 GiB.
  const symbolBytes = new Uint8Array(sizeBytes);
  const symbolOffsets = new Uint32Array(count + 1);
  const symbolOf = new Uint32Array(order.length);
  let symbol = -1;
  for (let i = 0; i < order.length; i++) {
    const text = order[i] as number;
    if (isRepeat[i] === 0) {
      const at = symbolOffsets[++symbol] as number;
      const start = starts[text] as number;
      const length = lengths[text] as number;
      const buffer = buffers[bufferOf[text] as number] as Uint8Array;
      symbolBytes.set(buffer.subarray(start, start + length), at);
      symbolOffsets[symbol + 1] = at + length;
    }
    symbolOf[text] = symbol;
  }
  return { symbolBytes, symbolOffsets, symbolOf };
}

function readPairs(buffers: readonly Uint8Array[]): Pairs {
  let count = 0;
  visitTexts(buffers, () => count++);
  const pairs = {
    buffers,
    ids: new Uint32Array(count / 2),
    bufferOf: new Uint32Array(count),
    starts: new Uint32Array(count),
    lengths: new Uint32Array(count),
  };
  let text = 0;
  visitTexts(buffers, (id, buffer, start, length) => {
    pairs.ids[text >>> 1] = id;
    pairs.bufferOf[text] = buffer;
    pairs.starts[text] = start;
    pairs.lengths[text++] = length;
  });
  return pairs;
}

/** Visits the name and then the value of each pair. */
function visitTexts(
  buffers: readonly Uint8Array[],
  visit: (id: number, buffer: number, start: number, length: number) => void,
): void {
  for (const [buffer, bytes] of buffers.entries()) {
    const reader = new EntryReader(bytes);
    while (!reader.atEnd) {
      assert(reader.byte() === ENTRY_PAIR, "the entries of a cut define label pairs");
      const id = reader.varint();
      for (let text = 0; text < 2; text++) {
        const length = reader.varint();
        visit(id, buffer, reader.skip(length), length);
      }
    }
  }
}

/** Of bytes that the kernel of this process has made. */
class EntryReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get atEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  byte(): number {
    return must(this.#bytes[this.#at++], "the entries of a cut are whole");
  }

  varint(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.byte();
      value += (byte % 128) * factor;
      if (byte < 128) return value;
    }
  }

  /** Returns where the skipped bytes begin. */
  skip(length: number): number {
    this.#at += length;
    return this.#at - length;
  }
}
