/** Packed chunks with equal times store them once in a block's chunk files: docs/internals/formats/packed-chunk.md. */
import { hash } from "node:crypto";
import { must } from "../../base/assert.ts";
import type { ByteSource } from "../../base/byte-source.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { CorruptionError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { CHUNK_ENCODING, type ChunkColumns } from "../../storage/encoded-series.ts";
import { SEGMENT_REFS } from "./block-files.ts";
import type { SectionReader } from "./section-reader.ts";
import type { SegmentWriter } from "./segment-writer.ts";

/** A reference to times, and the values of a packed chunk. */
export const ENCODING_PACKED_VALUES = 132;
/** The times of a packed chunk. No index refers to them. */
const ENCODING_PACKED_TIMES = 133;

/** Fewer, such as regular times, do not pay for the reference and the second round of requests. */
const SHARED_BYTES_MIN = 32;
/** 65,535 times take less than half of this. A reference that claims more is damaged, and gets no memory. */
const SHARED_BYTES_MAX = 1024 * 1024;
/** The table remembers this many time columns, in 12 MiB. One that it forgets is stored again. */
const SLOTS = 2 ** 19;
const WAYS = 8;
/** Columns with the same 128 bits of SHA-256 are taken to be equal, so their bytes need not be kept. */
const DIGEST_WORDS = 4;
/** In place of a ref; no chunk begins inside a segment's header. */
const [FREE, SEEN_ONCE] = [0, 1];
const STEP_BYTES = 1024 * 1024;

/** Writes packed chunks. Times stay in the first chunk that has them, so that those of one series alone cost no reference. */
export class TimesSharer {
  readonly #chunks: SegmentWriter;
  readonly #times: SegmentWriter;
  readonly #digests: Int32Array;
  readonly #refs: Float64Array;
  readonly #reference = new ByteWriter();

  constructor(chunks: SegmentWriter, times: SegmentWriter, slots = SLOTS) {
    this.#chunks = chunks;
    this.#times = times;
    this.#digests = new Int32Array(DIGEST_WORDS * slots);
    this.#refs = new Float64Array(slots);
  }

  /** Takes the packed chunk in bytes [begin, end), and returns its ref. */
  add(data: Uint8Array, begin: number, end: number): number {
    const split = timesEnd(data, begin);
    const isWorthIt = split - begin >= SHARED_BYTES_MIN && split <= end;
    const ref = isWorthIt ? this.#sharedRef(data.subarray(begin, split)) : undefined;
    if (ref === undefined) return this.#chunks.add(CHUNK_ENCODING.packed, data, begin, end);
    const reference = this.#reference;
    reference.length = 0;
    reference.uvarint(Math.floor(ref / SEGMENT_REFS));
    reference.uvarint(ref % SEGMENT_REFS);
    reference.uvarint(split - begin);
    return this.#chunks.add(ENCODING_PACKED_VALUES, data, split, end, reference);
  }

  #sharedRef(times: Uint8Array): number | undefined {
    const digest = hash("sha256", times, "buffer");
    const refs = this.#refs;
    const first = (digest.readUInt32LE(16) % (refs.length / WAYS)) * WAYS;
    let victim = first + (digest.readUInt8(20) % WAYS);
    for (let slot = first; slot < first + WAYS; slot++) {
      const ref = refs[slot] as number;
      if (ref !== FREE && this.#holds(slot, digest)) {
        if (ref !== SEEN_ONCE) return ref;
        return (refs[slot] = this.#times.add(ENCODING_PACKED_TIMES, times, 0, times.length));
      }
      // A free slot goes first, and shared columns last.
      if (ref <= SEEN_ONCE && ref < (refs[victim] as number)) victim = slot;
    }
    refs[victim] = SEEN_ONCE;
    for (let word = 0; word < DIGEST_WORDS; word++)
      this.#digests[DIGEST_WORDS * victim + word] = digest.readInt32LE(4 * word);
    return undefined;
  }

  #holds(slot: number, digest: Buffer): boolean {
    for (let word = 0; word < DIGEST_WORDS; word++)
      if (this.#digests[DIGEST_WORDS * slot + word] !== digest.readInt32LE(4 * word)) return false;
    return true;
  }
}

/** The sample count is followed by the length of the rest of the times. */
function timesEnd(data: Uint8Array, begin: number): number {
  let at = begin + 2;
  let length = 0;
  for (let scale = 1, byte = 128; byte >= 128; scale *= 128) {
    byte = data[at++] ?? 0;
    length += (byte & 127) * scale;
  }
  return at + length;
}

/** The places in the data of a read where shared times belong. */
export class TimesGaps {
  readonly #segments: readonly ByteSource[];
  readonly #byRef = new Map<number, { readonly lengthBytes: number; readonly offsets: number[] }>();
  lengthBytesMax = 0;

  constructor(segments: readonly ByteSource[]) {
    this.#segments = segments;
  }

  get isEmpty(): boolean {
    return this.#byRef.size === 0;
  }

  /** Reads the reference of a chunk that ends at `end`, and notes a gap at `offset`. Returns the gap's length. */
  add(reader: SectionReader, end: number, offset: number): number {
    const begin = reader.at;
    const segment = reader.uvarint();
    const position = reader.uvarint();
    const lengthBytes = reader.uvarint();
    const ref = segment * SEGMENT_REFS + position;
    let gaps = this.#byRef.get(ref);
    if (gaps === undefined) {
      gaps = { lengthBytes, offsets: [] };
      this.#byRef.set(ref, gaps);
      this.lengthBytesMax = Math.max(this.lengthBytesMax, lengthBytes);
    }
    const isInside = position + lengthBytes < (this.#segments[segment]?.sizeBytes ?? 0);
    const isPlausible = lengthBytes === gaps.lengthBytes && lengthBytes <= SHARED_BYTES_MAX;
    if (!isInside || !isPlausible || reader.at > end)
      reader.fail("a chunk refers to shared times that the block does not have", begin);
    gaps.offsets.push(offset);
    return lengthBytes;
  }

  /** Ascending. */
  refs(): Float64Array {
    return Float64Array.from(this.#byRef.keys()).sort();
  }

  /** `times` are the chunks at `refs`. */
  *fill(
    data: Uint8Array,
    refs: Float64Array,
    times: Omit<ChunkColumns, "chunkMinTimesMs" | "chunkMaxTimesMs">,
  ): Work<void> {
    let copiedBytes = 0;
    for (const [i, ref] of refs.entries()) {
      const { lengthBytes, offsets } = must(this.#byRef.get(ref), "the gaps of a ref");
      const isTimes = times.chunkEncodings[i] === ENCODING_PACKED_TIMES;
      if (!isTimes || times.chunkByteLengths[i] !== lengthBytes) {
        throw new CorruptionError("a chunk refers to shared times that are not here", {
          file: (this.#segments[Math.floor(ref / SEGMENT_REFS)] as ByteSource).name,
          offsetBytes: ref % SEGMENT_REFS,
        });
      }
      const begin = times.chunkByteOffsets[i] as number;
      const column = times.data.subarray(begin, begin + lengthBytes);
      for (const offset of offsets) {
        data.set(column, offset);
        copiedBytes += lengthBytes;
        if (copiedBytes < STEP_BYTES) continue;
        copiedBytes = 0;
        yield;
      }
    }
  }
}
