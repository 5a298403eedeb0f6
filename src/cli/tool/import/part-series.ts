/** The series of a part (day-splitter.ts) with their external labels, in the order of a block's index. */
import { ByteWriter } from "../../../base/byte-writer.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { grown } from "../../../tsdb/block/columns.ts";
import { hashBytes } from "../../../tsdb/block/hash.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";
import type { ExternalLabels } from "./external-labels.ts";

const SERIES_PER_BATCH = 4096;

interface Chunk {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly encoding: number;
  readonly offset: number;
  readonly length: number;
}

export class PartSeries {
  readonly #reader: SectionReader;
  /** In byte order. */
  readonly symbols: Pick<EncodedSeriesSet, "symbolBytes" | "symbolOffsets">;
  /** Symbols of names and values. Those of entry i are at labelEnds[i] .. labelEnds[i + 1]. */
  #labels = new Uint32Array(1024);
  readonly #labelEnds: number[] = [0];
  /** Where each entry's chunks begin in the part. */
  readonly #chunksAt: number[] = [];

  constructor(part: Uint8Array, external: ExternalLabels) {
    const reader = new SectionReader(part, "the import's temporary file", 0);
    this.#reader = reader;
    const texts = new Texts();
    const added = [...external].flat().map((text) => {
      const bytes = Buffer.from(text);
      return texts.intern(bytes, 0, bytes.length);
    });
    let end = 0;
    while (reader.left > 0) {
      const begin = end;
      const count = 2 * reader.uvarint();
      while (end + count + added.length > this.#labels.length) this.#labels = grown(this.#labels);
      const labels = this.#labels;
      while (end < begin + count) {
        const length = reader.uvarint();
        labels[end++] = texts.intern(part, reader.at, reader.at + length);
        reader.skip(length);
      }
      for (let i = 0; i < added.length; i += 2) {
        // As in remote write, the series' own label wins.
        let own = begin;
        while (own < begin + count && labels[own] !== added[i]) own += 2;
        if (own < begin + count) continue;
        labels[end++] = added[i] as number;
        labels[end++] = added[i + 1] as number;
      }
      this.#labelEnds.push(end);
      this.#chunksAt.push(reader.at);
      this.#readChunks([]);
    }
    const { ranks, ...symbols } = texts.sorted();
    this.symbols = symbols;
    for (let i = 0; i < end; i++) this.#labels[i] = ranks[this.#labels[i] as number] as number;
    for (let entry = 0; entry < this.#chunksAt.length; entry++) this.#sortLabels(entry);
  }

  /** Entries with equal labels become one series, whose chunks may overlap. */
  *batches(seriesMax = SERIES_PER_BATCH): Generator<EncodedSeriesSet> {
    const order = Array.from(this.#chunksAt.keys()).sort((a, b) => this.#compare(a, b));
    for (let at = 0; at < order.length;) {
      const labels: number[] = [];
      const labelOffsets = [0];
      const chunks: Chunk[] = [];
      const chunkOffsets = [0];
      while (at < order.length && labelOffsets.length <= seriesMax) {
        const first = order[at] as number;
        const own: Chunk[] = [];
        do {
          this.#reader.at = this.#chunksAt[order[at++] as number] as number;
          this.#readChunks(own);
        } while (at < order.length && this.#compare(first, order[at] as number) === 0);
        for (const chunk of own.sort((a, b) => a.minTimeMs - b.minTimeMs)) chunks.push(chunk);
        chunkOffsets.push(chunks.length);
        const end = this.#labelEnds[first + 1] as number;
        for (let i = this.#labelEnds[first] as number; i < end; i++) {
          labels.push(this.#labels[i] as number);
        }
        labelOffsets.push(labels.length / 2);
      }
      yield {
        seriesCount: labelOffsets.length - 1,
        ...this.symbols,
        labels: new Uint32Array(labels),
        labelOffsets: new Uint32Array(labelOffsets),
        chunkOffsets: new Uint32Array(chunkOffsets),
        chunkMinTimesMs: new Float64Array(chunks.map((chunk) => chunk.minTimeMs)),
        chunkMaxTimesMs: new Float64Array(chunks.map((chunk) => chunk.maxTimeMs)),
        chunkEncodings: new Uint8Array(chunks.map((chunk) => chunk.encoding)),
        chunkByteOffsets: new Uint32Array(chunks.map((chunk) => chunk.offset)),
        chunkByteLengths: new Uint32Array(chunks.map((chunk) => chunk.length)),
        data: this.#reader.bytes,
      };
    }
  }

  #readChunks(chunks: Chunk[]): void {
    const reader = this.#reader;
    for (let left = reader.uvarint(); left > 0; left--) {
      const minTimeMs = reader.uvarint();
      const maxTimeMs = minTimeMs + reader.uvarint();
      const encoding = reader.byte();
      const length = reader.uvarint();
      chunks.push({ minTimeMs, maxTimeMs, encoding, offset: reader.at, length });
      reader.skip(length);
    }
  }

  /** An insertion sort, since only the external labels are out of place. */
  #sortLabels(entry: number): void {
    const labels = this.#labels;
    const begin = this.#labelEnds[entry] as number;
    for (let i = begin + 2; i < (this.#labelEnds[entry + 1] as number); i += 2) {
      const name = labels[i] as number;
      const value = labels[i + 1] as number;
      let to = i;
      for (; to > begin && (labels[to - 2] as number) > name; to -= 2) {
        labels[to] = labels[to - 2] as number;
        labels[to + 1] = labels[to - 1] as number;
      }
      labels[to] = name;
      labels[to + 1] = value;
    }
  }

  #compare(left: number, right: number): number {
    const ends = this.#labelEnds;
    return compareRanges(this.#labels, ends, left, right);
  }
}

/** Range i of `values` is ends[i] .. ends[i + 1]. A prefix comes first. */
function compareRanges(
  values: Uint8Array | Uint32Array,
  ends: ArrayLike<number>,
  left: number,
  right: number,
): number {
  let a = ends[left] as number;
  let b = ends[right] as number;
  const aEnd = ends[left + 1] as number;
  const bEnd = ends[right + 1] as number;
  for (; a < aEnd && b < bEnd; a++, b++) {
    if (values[a] !== values[b]) return (values[a] as number) - (values[b] as number);
  }
  return aEnd - a - (bEnd - b);
}

/** Numbers distinct texts without making a string of each, which would take several times the memory. */
class Texts {
  readonly #bytes = new ByteWriter();
  #ends = new Uint32Array(1024);
  #count = 0;
  /** Open addressing: a text's number plus one, or 0. */
  #slots = new Uint32Array(4096);

  intern(bytes: Uint8Array, begin: number, end: number): number {
    const slot = this.#slotOf(bytes, begin, end);
    if (this.#slots[slot] !== 0) return (this.#slots[slot] as number) - 1;
    this.#bytes.appendPart(bytes, begin, end);
    if (++this.#count === this.#ends.length) this.#ends = grown(this.#ends);
    this.#ends[this.#count] = this.#bytes.length;
    this.#slots[slot] = this.#count;
    if (2 * this.#count > this.#slots.length) this.#growSlots();
    return this.#count - 1;
  }

  sorted(): { symbolBytes: Uint8Array; symbolOffsets: Uint32Array; ranks: Uint32Array } {
    const bytes = this.#bytes.buffer;
    const ends = this.#ends;
    const order = new Uint32Array(this.#count).map((_, text) => text);
    order.sort((a, b) => compareRanges(bytes, ends, a, b));
    const sorted = new ByteWriter(this.#bytes.length);
    const symbolOffsets = new Uint32Array(this.#count + 1);
    const ranks = new Uint32Array(this.#count);
    order.forEach((text, rank) => {
      sorted.appendPart(bytes, ends[text] as number, ends[text + 1] as number);
      symbolOffsets[rank + 1] = sorted.length;
      ranks[text] = rank;
    });
    return { symbolBytes: sorted.written, symbolOffsets, ranks };
  }

  #slotOf(bytes: Uint8Array, begin: number, end: number): number {
    const known = this.#bytes.buffer;
    const mask = this.#slots.length - 1;
    for (let slot = hashBytes(bytes, begin, end) & mask; ; slot = (slot + 1) & mask) {
      const found = this.#slots[slot] as number;
      if (found === 0) return slot;
      let at = this.#ends[found - 1] as number;
      if ((this.#ends[found] as number) - at !== end - begin) continue;
      let i = begin;
      while (i < end && known[at++] === bytes[i]) i++;
      if (i === end) return slot;
    }
  }

  #growSlots(): void {
    this.#slots = new Uint32Array(2 * this.#slots.length);
    const ends = this.#ends;
    for (let text = 0; text < this.#count; text++) {
      const slot = this.#slotOf(this.#bytes.buffer, ends[text] as number, ends[text + 1] as number);
      this.#slots[slot] = text + 1;
    }
  }
}
