import { Buffer } from "node:buffer";
import type { ByteSource } from "../../base/byte-source.ts";
import { CorruptionError } from "../../base/errors.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { inSteps, perform, type Work } from "../../base/work.ts";
import { CHUNK_ENCODING } from "../../storage/encoded-series.ts";
import { checkAddressable } from "../../storage/select-limits.ts";
import { sortTextsInSteps } from "../cut/sort-texts.ts";
import { SEGMENT_REFS, segmentFile } from "./block-files.ts";
import { readFrames } from "./read-frames.ts";
import { performIfLong, type ReadContext } from "./read-ranges.ts";
import type { SectionReader } from "./section-reader.ts";
import { FRAME_BYTES_MAX } from "./segment-writer.ts";
import { ENCODING_PACKED_VALUES, TimesGaps } from "./shared-times.ts";

interface ChunkSizes {
  /** The index does not say how long a chunk is. Beyond this, a chunk is read again, whole. */
  readonly guessedBytes: number;
  /** For the memory budget: a chunk and its entries in the columns. */
  readonly typicalBytes: number;
  /** Neighbours are copied in pieces of this size. A longer run may stay where it was read. */
  readonly runBytesMax: number;
}

const SHORT_CHUNKS: ChunkSizes = { guessedBytes: 4096, typicalBytes: 256, runBytesMax: 256 * 1024 };
const DAY_CHUNKS: ChunkSizes = {
  guessedBytes: 65_536,
  typicalBytes: 2048,
  runBytesMax: 8 * 2 ** 20,
};
/** Room for all chunks is estimated from at least this many. Unused room is not free: V8 counts it, and collects sooner. */
const SAMPLE_CHUNKS = 256;
/** Smaller buffers are cheaper to leave to the collector. */
const FREED_BYTES_MIN = 65_536;
const STEP_CHUNKS = 32_768;
/** A checksum, and the length and encoding of the next chunk. */
const FRAMING_BYTES_MAX = 9;
/** The share of a read that must be wanted for it to be kept as it is. */
const KEPT_SHARE_MIN = 0.9;
/** 65,535 samples of the worst kind take a tenth of this. What claims more is damaged, and memory is not given for it. */
const CHUNK_BYTES_LIMIT = 16 * 1024 * 1024;

export interface ReadChunks {
  readonly chunkEncodings: Uint8Array;
  readonly chunkByteOffsets: Uint32Array;
  readonly chunkByteLengths: Uint32Array;
  readonly data: Uint8Array;
}

export interface ChunkReadOptions extends ReadContext {
  /** Size of the largest chunk, where it is known. */
  readonly chunkBytesMax?: number | undefined;
  /** The block is a lossless copy, whose chunks hold a day each. */
  readonly hasDayChunks?: boolean;
  /** Called with the bytes had so far; may throw. */
  readonly onBytes?: ((sizeBytes: number) => void) | undefined;
}

/** Chunks by their refs, from the segments of a block. Packed chunks get their shared times back, in a second round of reads. */
export async function readChunks(
  segments: readonly ByteSource[],
  refs: Float64Array,
  options: ChunkReadOptions = {},
): Promise<ReadChunks> {
  const { signal, budget, chunkBytesMax = Infinity, onBytes } = options;
  const { guessedBytes, typicalBytes, runBytesMax } = options.hasDayChunks
    ? DAY_CHUNKS
    : SHORT_CHUNKS;
  await budget?.reserve(typicalBytes * refs.length);
  const gaps = new TimesGaps(segments);
  const chunks = await readStored(
    segments,
    refs,
    new ChunkColumns(refs.length, guessedBytes / 2, { gaps, onBytes, runBytesMax }),
    { signal, budget, guessBytes: Math.min(chunkBytesMax, guessedBytes) },
  );
  if (gaps.isEmpty) return chunks;
  const timesRefs = gaps.refs();
  const times = await readStored(
    segments,
    timesRefs,
    new ChunkColumns(timesRefs.length, gaps.lengthBytesMax),
    { signal, budget, guessBytes: gaps.lengthBytesMax + FRAME_BYTES_MAX },
  );
  await perform(gaps.fill(chunks.data, timesRefs, times), budget);
  free(times.data);
  return chunks;
}

interface StoredReadOptions extends ReadContext {
  readonly guessBytes: number;
}

async function readStored(
  segments: readonly ByteSource[],
  refs: Float64Array,
  result: ChunkColumns,
  options: StoredReadOptions,
): Promise<ReadChunks> {
  const order = await performIfLong(ascending(refs), refs.length, options.budget);
  for (let from = 0; from < order.length;) {
    const segment = Math.floor((refs[order[from] as number] as number) / SEGMENT_REFS);
    // The first ref of the next segment.
    let to = from + 1;
    for (let high = order.length; to < high;) {
      const middle = (to + high) >>> 1;
      if ((refs[order[middle] as number] as number) < (segment + 1) * SEGMENT_REFS) to = middle + 1;
      else high = middle;
    }
    const source = segments[segment];
    if (source === undefined) {
      throw new CorruptionError("the index refers to this segment, which the block does not have", {
        file: segmentFile(segment + 1),
        offsetBytes: 0,
      });
    }
    await readSegment(source, refs, order.subarray(from, to), result, options);
    from = to;
  }
  return result.finish();
}

async function readSegment(
  source: ByteSource,
  refs: Float64Array,
  order: Uint32Array,
  result: ChunkColumns,
  { guessBytes, signal, budget }: StoredReadOptions,
): Promise<void> {
  const begins = new Float64Array(order.length);
  const base = Math.floor((refs[order[0] as number] as number) / SEGMENT_REFS) * SEGMENT_REFS;
  const placing = inSteps(order.length, STEP_CHUNKS, (from, to) => {
    for (let i = from; i < to; i++) begins[i] = (refs[order[i] as number] as number) - base;
  });
  await performIfLong(placing, order.length, budget);
  const last = begins.at(-1) ?? 0;
  if (last >= source.sizeBytes) {
    throw new CorruptionError("the index refers to a chunk past the end of the segment", {
      file: source.name,
      offsetBytes: last,
    });
  }
  const frames = {
    begins,
    end: source.sizeBytes,
    what: "a chunk",
    // The encoding.
    uncountedBytes: 1,
    guessBytes,
    limitBytes: CHUNK_BYTES_LIMIT,
  };
  await readFrames(
    source,
    frames,
    (i, reader, end) => result.add(order[i] as number, reader, end),
    { signal, budget, onVisited: (bytes) => result.release(bytes) },
  );
}

interface ColumnsOptions extends Pick<ChunkReadOptions, "onBytes"> {
  readonly gaps?: TimesGaps;
  readonly runBytesMax?: number;
}

/** Takes the wanted chunks out of what was read, and nothing that lies between them but the framing of neighbours. */
class ChunkColumns {
  readonly #encodings: Uint8Array;
  readonly #offsets: Uint32Array;
  readonly #lengths: Uint32Array;
  readonly #onBytes: ChunkReadOptions["onBytes"];
  readonly #gaps: TimesGaps | undefined;
  readonly #expectedBytesMax: number;
  readonly #runBytesMax: number;
  #data: Uint8Array = new Uint8Array(0);
  #dataBytes = 0;
  #chunkCount = 0;
  #chunkBytes = 0;
  /** Neighbours in `#runSource` that are yet to be copied, in one piece, to the end of the data. */
  #runSource: Uint8Array | undefined;
  #runBegin = 0;
  #runEnd = 0;

  constructor(
    count: number,
    expectedBytesMax: number,
    { gaps, onBytes, runBytesMax = SHORT_CHUNKS.runBytesMax }: ColumnsOptions = {},
  ) {
    this.#runBytesMax = runBytesMax;
    this.#expectedBytesMax = expectedBytesMax;
    this.#gaps = gaps;
    this.#encodings = new Uint8Array(count);
    this.#offsets = new Uint32Array(count);
    this.#lengths = new Uint32Array(count);
    this.#onBytes = onBytes;
  }

  /** The reader stands at the encoding, and the data ends at `end`. */
  add(chunk: number, reader: SectionReader, end: number): void {
    const encoding = reader.byte();
    const { bytes, at: begin } = reader;
    // These numbers mean something else in memory, so the chunk would be misread.
    if (encoding === CHUNK_ENCODING.raw || encoding === CHUNK_ENCODING.windows) {
      reader.fail(`a chunk has unsupported encoding ${encoding}`, begin - 1);
    }
    if (encoding === ENCODING_PACKED_VALUES && this.#gaps !== undefined) {
      this.#addPacked(chunk, reader, end, this.#gaps);
      return;
    }
    const gap = begin - this.#runEnd;
    const isNeighbour = bytes === this.#runSource && gap >= 0 && gap <= FRAMING_BYTES_MAX;
    if (!isNeighbour || end - this.#runBegin > this.#runBytesMax) {
      this.#copyRun();
      this.#runSource = bytes;
      this.#runBegin = begin;
    }
    this.#runEnd = end;
    this.#list(chunk, encoding, this.#dataBytes + begin - this.#runBegin, end - begin);
  }

  /** Its values go to their final place at once, behind a gap for its times. */
  #addPacked(chunk: number, reader: SectionReader, end: number, gaps: TimesGaps): void {
    this.#copyRun();
    const offset = this.#dataBytes;
    const gapBytes = gaps.add(reader, end, offset);
    this.#list(chunk, CHUNK_ENCODING.packed, offset, gapBytes + end - reader.at);
    this.#append(reader.bytes.subarray(reader.at, end), gapBytes);
  }

  #list(chunk: number, encoding: number, offset: number, lengthBytes: number): void {
    this.#encodings[chunk] = encoding;
    this.#lengths[chunk] = lengthBytes;
    this.#offsets[chunk] = offset;
    this.#chunkCount++;
    this.#chunkBytes += lengthBytes;
    this.#onBytes?.(this.#chunkBytes);
  }

  #copyRun(): void {
    if (this.#runSource === undefined) return;
    this.#append(this.#runSource.subarray(this.#runBegin, this.#runEnd), 0);
    this.#runSource = undefined;
  }

  #append(bytes: Uint8Array, gapBytes: number): void {
    const sizeBytes = this.#dataBytes + gapBytes + bytes.length;
    checkAddressable(sizeBytes, "chunks");
    if (sizeBytes > this.#data.length) this.#grow(sizeBytes);
    this.#data.set(bytes, this.#dataBytes + gapBytes);
    this.#dataBytes = sizeBytes;
  }

  #grow(neededBytes: number): void {
    const old = this.#data;
    const chunksLeft = this.#lengths.length - this.#chunkCount;
    const eachBytes = Math.min((1.25 * neededBytes) / this.#chunkCount, this.#expectedBytesMax);
    const aheadChunks =
      this.#chunkCount < SAMPLE_CHUNKS ? Math.min(chunksLeft, SAMPLE_CHUNKS) : chunksLeft;
    const restBytes = chunksLeft === 0 ? 0 : Math.max(old.length / 2, eachBytes * aheadChunks);
    const sizeBytes = Math.min(neededBytes + Math.ceil(restBytes), 2 ** 32 - 1);
    // Only bytes that were written are handed out, so it need not be zeroed.
    this.#data = new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer);
    this.#data.set(old.subarray(0, this.#dataBytes));
    free(old);
  }

  /** Frees what was read, unless it is the whole result. Left to the collector, it causes a major collection every few queries. */
  release(bytes: Uint8Array): void {
    const isOwned = bytes.byteLength === bytes.buffer.byteLength;
    const runBytes = this.#runEnd - this.#runBegin;
    const hasAll =
      bytes === this.#runSource &&
      this.#dataBytes === 0 &&
      this.#chunkCount === this.#lengths.length;
    if (isOwned && hasAll && runBytes >= Math.max(FREED_BYTES_MIN, KEPT_SHARE_MIN * bytes.length)) {
      for (let i = 0; i < this.#offsets.length; i++) this.#offsets[i]! += this.#runBegin;
      [this.#data, this.#dataBytes, this.#runSource] = [bytes, this.#runEnd, undefined];
      return;
    }
    this.#copyRun();
    if (isOwned) free(bytes);
  }

  finish(): ReadChunks {
    return {
      chunkEncodings: this.#encodings,
      chunkByteOffsets: this.#offsets,
      chunkByteLengths: this.#lengths,
      data: this.#data.subarray(0, this.#dataBytes),
    };
  }
}

function free(bytes: Uint8Array): void {
  if (bytes.length >= FREED_BYTES_MIN) freeBytes([bytes]);
}

/** Order of the refs. Blocks are mostly written so that it is the given one. */
function* ascending(refs: Float64Array): Work<Uint32Array> {
  const order = new Uint32Array(refs.length);
  const seen = { isAscending: true };
  yield* inSteps(refs.length, STEP_CHUNKS, (from, to) => {
    for (let i = Math.max(1, from); i < to; i++) {
      order[i] = i;
      if ((refs[i] as number) < (refs[i - 1] as number)) seen.isAscending = false;
    }
  });
  if (seen.isAscending) return order;
  // Numbers that are not negative sort as their big-endian bytes do.
  const keys = new DataView(new ArrayBuffer(refs.byteLength));
  const [starts, lengths] = [order, new Uint32Array(refs.length)];
  yield* inSteps(refs.length, STEP_CHUNKS, (from, to) => {
    for (let i = from; i < to; i++) {
      keys.setFloat64(8 * i, refs[i] as number);
      starts[i] = 8 * i;
      lengths[i] = 8;
    }
  });
  const texts = { buffers: [new Uint8Array(keys.buffer)], bufferOf: new Uint32Array(refs.length) };
  return (yield* sortTextsInSteps({ ...texts, starts, lengths })).order;
}
