import { Buffer } from "node:buffer";
import type { ByteSource } from "../../base/byte-source.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { inSteps, perform } from "../../base/work.ts";
import { blockTooLarge, MAP_ENTRIES_MAX } from "./block-limits.ts";
import type { IndexToc } from "./index-toc.ts";
import type { OffsetTable } from "./offset-tables.ts";
import { type ReadContext, readRanges } from "./read-ranges.ts";
import { SectionReader } from "./section-reader.ts";
import { scanSection, textEnd } from "./section-scan.ts";

/** Of the values of a name, the first and every so manieth is in memory. */
const VALUES_SAMPLED = 32;
/** A longer sample is cut off where it differs from the value before it: that still tells the groups apart. */
const SAMPLE_BYTES = 64;
const STEP_GROUPS = 16;
/** Length, count and checksum of postings; each series takes 4 bytes. */
const FRAME_BYTES = 12;
const GAP_BYTES_MAX = 32 * 1024;
/** Names with many values are gone through in pieces of about this size. */
const PIECE_BYTES = 256 * 1024;
/** A piece is held as bytes and as strings, and the one before it is garbage. */
const PIECE_COPIES = 3;

/** Where the postings of a label pair are in the index file. */
export interface PostingsPlace {
  readonly value: string;
  readonly begin: number;
  readonly end: number;
  readonly seriesCount: number;
}

/** Samples [from, to) belong to the name, which has so many values. */
interface NameSamples {
  readonly from: number;
  to: number;
  valueCount: number;
}

/** The postings offset table of an index: label pairs in byte order, and where the postings of each are. */
export class PostingsTable {
  readonly stored: OffsetTable;
  readonly #source: ByteSource;
  readonly #names: ReadonlyMap<string, NameSamples>;
  /** By sample: its value, where its entry stands in the table, and where its postings begin; one more for the end of all. */
  readonly #values: Uint8Array;
  readonly #valueEnds: Float64Array;
  readonly #places: Float64Array;
  readonly #postings: Float64Array;

  private constructor(stored: OffsetTable, names: Map<string, NameSamples>, samples: Samples) {
    this.stored = stored;
    this.#source = stored.source;
    this.#names = names;
    this.#values = samples.values.written.slice();
    this.#valueEnds = Float64Array.from(samples.valueEnds);
    this.#places = Float64Array.from(samples.places);
    this.#postings = Float64Array.from(samples.postings);
  }

  static async open(
    stored: OffsetTable,
    toc: IndexToc,
    signal?: AbortSignal,
  ): Promise<PostingsTable> {
    const { source: index, sectionAt, endMax } = stored;
    const names = new Map<string, NameSamples>();
    const samples = {
      values: new ByteWriter(),
      valueEnds: [],
      places: [],
      postings: [],
    } as Samples;
    let nameBytes: Uint8Array | undefined;
    let name: NameSamples = { from: 0, to: 0, valueCount: 0 };
    let before: Uint8Array = new Uint8Array(0);
    let lastPostings = toc.postings;
    const section = await scanSection(
      index,
      { sectionAt, endMax, what: "the postings offset table" },
      (piece, at, pieceAt) => {
        const nameEnd = textEnd(piece, at + 1);
        const valueEnd = nameEnd < 0 ? -1 : textEnd(piece, nameEnd);
        const end = valueEnd < 0 ? -1 : numberEnd(piece, valueEnd);
        if (end < 0) return -1;
        const reader = new SectionReader(piece, index.name, pieceAt);
        if (piece[at] !== 2) reader.fail("an entry does not have exactly two strings", at);
        reader.at = valueEnd;
        const postings = reader.uvarint();
        if (postings < lastPostings || postings >= toc.labelOffsets) {
          reader.fail("a postings offset is out of range", valueEnd);
        }
        lastPostings = postings;
        if (!equals(nameBytes, piece, at + 1, nameEnd)) {
          nameBytes = piece.slice(at + 1, nameEnd);
          name = { from: samples.places.length, to: samples.places.length, valueCount: 0 };
          const text = textOf(piece, at + 1, nameEnd);
          if (names.has(text)) reader.fail("the pairs of a name are not together", at);
          if (names.size === MAP_ENTRIES_MAX)
            throw blockTooLarge(`${index.name} has 2^24 label names or more`);
          names.set(text, name);
        }
        if (name.valueCount++ % VALUES_SAMPLED === 0) {
          const value = valueBytes(piece, nameEnd, valueEnd);
          let same = 0;
          while (name.valueCount > 1 && same < before.length && before[same] === value[same])
            same++;
          samples.values.append(value.subarray(0, Math.max(SAMPLE_BYTES, same + 1)));
          samples.valueEnds.push(samples.values.length);
          samples.places.push(pieceAt + at);
          samples.postings.push(postings);
          name.to++;
        }
        if (name.valueCount % VALUES_SAMPLED === 0) before = valueBytes(piece, nameEnd, valueEnd);
        return end;
      },
      signal,
    );
    samples.places.push(section.end);
    samples.postings.push(toc.labelOffsets);
    return new PostingsTable(stored, names, samples);
  }

  get memoryBytes(): number {
    const samplesBytes = this.#values.length + 8 * (3 * this.#places.length);
    return samplesBytes + 100 * this.#names.size + this.stored.memoryBytes;
  }

  /** In byte order. The empty name, which has the postings of all series, is not among them. */
  names(): string[] {
    return [...this.#names.keys()].filter((name) => name !== "");
  }

  valueCount(name: string): number {
    return this.#names.get(name)?.valueCount ?? 0;
  }

  /** What the postings of all values of a name take. */
  sizeBytes(name: string): number {
    const samples = this.#names.get(name);
    if (samples === undefined) return 0;
    return (this.#postings[samples.to] as number) - (this.#postings[samples.from] as number);
  }

  /** Postings of all series. */
  async all(context?: ReadContext): Promise<PostingsPlace | undefined> {
    const [place] = await this.find("", [""], context);
    return place;
  }

  /** Those of `values` that the name has. */
  async find(
    name: string,
    values: readonly string[],
    { signal, budget }: ReadContext = {},
  ): Promise<PostingsPlace[]> {
    const samples = this.#names.get(name);
    if (samples === undefined) return [];
    const groups = new Map<number, Set<string>>();
    const grouping = inSteps(values.length, 64, (from, to) => {
      for (const value of values.slice(from, to)) {
        const group = this.#groupOf(samples, Buffer.from(value, "utf8"));
        if (group < samples.from) continue;
        const wanted = groups.get(group) ?? new Set();
        groups.set(group, wanted.add(value));
      }
    });
    await perform(grouping, budget);
    const sorted = [...groups].sort(([a], [b]) => a - b);
    const found: PostingsPlace[][] = [];
    await readRanges(
      this.#source,
      {
        count: sorted.length,
        begins: sorted.map(([group]) => this.#places[group] as number),
        ends: sorted.map(([group]) => this.#places[group + 1] as number),
      },
      (index, bytes) => {
        const [group, wanted] = sorted[index] as [number, Set<string>];
        found[index] = this.#parse(bytes, group, group + 1).filter(({ value }) =>
          wanted.has(value),
        );
      },
      { gapBytesMax: GAP_BYTES_MAX, signal, budget },
    );
    return found.flat();
  }

  /** All values of a name that begin with `prefix`, in byte order, in batches. */
  async *values(
    name: string,
    { prefix = "", signal, budget }: ReadContext & { prefix?: string | undefined } = {},
  ): AsyncGenerator<PostingsPlace[]> {
    const samples = this.#names.get(name);
    if (samples === undefined) return;
    const prefixBytes = Buffer.from(prefix, "utf8");
    let from = Math.max(samples.from, this.#groupOf(samples, prefixBytes));
    let reservedBytes = 0;
    while (from < samples.to && !this.#isBehind(from, prefixBytes)) {
      const begin = this.#places[from] as number;
      let to = from + 1;
      while (to < samples.to && (this.#places[to] as number) - begin < PIECE_BYTES) to++;
      const end = this.#places[to] as number;
      // A group of long values cannot be split, and a request reads many blocks at once.
      const moreBytes = PIECE_COPIES * (end - begin) - reservedBytes;
      if (end - begin > 2 * PIECE_BYTES && moreBytes > 0) {
        await budget?.reserve(moreBytes);
        reservedBytes += moreBytes;
      }
      const bytes = await this.#source.read(begin, end - begin, signal);
      const places: PostingsPlace[] = [];
      const first = from;
      const parsing = inSteps(to - from, STEP_GROUPS, (low, high) => {
        const [at, until] = [
          this.#places[first + low] as number,
          this.#places[first + high] as number,
        ];
        const part = bytes.subarray(at - begin, until - begin);
        for (const place of this.#parse(part, first + low, first + high)) {
          if (place.value.startsWith(prefix)) places.push(place);
        }
      });
      await perform(parsing, budget);
      yield places;
      from = to;
    }
  }

  /** Entries of groups [from, to), of one name. */
  #parse(bytes: Uint8Array, from: number, to: number): PostingsPlace[] {
    const reader = new SectionReader(bytes, this.#source.name, this.#places[from] as number);
    const values: string[] = [];
    const begins: number[] = [];
    while (reader.left > 0) {
      reader.at++;
      reader.take(reader.uvarint());
      const value = reader.take(reader.uvarint());
      values.push(decode(value));
      begins.push(reader.uvarint());
    }
    begins.push(this.#postings[to] as number);
    const { moved } = this.stored;
    return values.map((value, i) => {
      const offset = begins[i] as number;
      const begin = moved?.get(offset) ?? offset;
      const end = begin + (begins[i + 1] as number) - offset;
      return { value, begin, end, seriesCount: (end - begin - FRAME_BYTES) / 4 };
    });
  }

  /** The last group of the name that does not begin behind `value`; samples.from - 1 if all do. */
  #groupOf({ from, to }: NameSamples, value: Uint8Array): number {
    let low = from;
    let high = to;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (Buffer.compare(this.#sample(middle), value) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** The group begins with a value behind all that begin with `prefix`. */
  #isBehind(group: number, prefix: Uint8Array): boolean {
    const sample = this.#sample(group);
    return Buffer.compare(sample.subarray(0, prefix.length), prefix) > 0;
  }

  #sample(group: number): Uint8Array {
    return this.#values.subarray(
      group === 0 ? 0 : this.#valueEnds[group - 1],
      this.#valueEnds[group],
    );
  }
}

interface Samples {
  readonly values: ByteWriter;
  readonly valueEnds: number[];
  readonly places: number[];
  readonly postings: number[];
}

export function numberEnd(piece: Uint8Array, at: number): number {
  for (let next = at; next < piece.length; next++) {
    if ((piece[next] as number) < 128) return next + 1;
  }
  return -1;
}

function equals(known: Uint8Array | undefined, piece: Uint8Array, from: number, to: number) {
  if (known === undefined || known.length !== to - from) return false;
  for (let i = 0; i < known.length; i++) if (known[i] !== piece[from + i]) return false;
  return true;
}

/** A text without its length. */
function valueBytes(piece: Uint8Array, from: number, to: number): Uint8Array {
  let begin = from;
  while ((piece[begin] as number) >= 128) begin++;
  return piece.subarray(begin + 1, to);
}

function textOf(piece: Uint8Array, from: number, to: number): string {
  return decode(valueBytes(piece, from, to));
}

function decode(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("utf8");
}
