import { ByteWriter } from "../../base/byte-writer.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { CHUNKS_MAGIC, CHUNKS_VERSION, SEGMENT_REFS, segmentFile } from "./block-files.ts";
import type { BlockFile } from "./block-meta.ts";
import { OutputFile } from "./output-file.ts";
import { writeChecksum } from "./section-reader.ts";

export const SEGMENT_BYTES_MAX = 512 * 1024 * 1024;
const HEADER_BYTES = 8;
/** Length, encoding and checksum of a chunk, at most. */
const FRAME_BYTES_MAX = 10;

/**
 * The chunk segments of a block, https://github.com/prometheus/prometheus/blob/main/tsdb/docs/format/chunks.md
 * Chunks are copied as they are.
 */
export class ChunkWriter {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #segmentBytesMax: number;
  readonly #buffer = new ByteWriter();
  /** Where in the buffer the next segments begin. */
  #cuts: number[] = [];
  #file: OutputFile | undefined;
  readonly #segments: { path: string; sizeBytes: number }[] = [];
  /** Of the segment that is being filled, buffer included. 0: there is none yet. */
  #segmentBytes = 0;
  #segmentCount = 0;
  chunkCount = 0;
  sampleCount = 0;
  /** Of the largest chunk, with its frame. */
  chunkBytesMax = 0;

  constructor(fileSystem: FileSystem, directory: string, segmentBytesMax = SEGMENT_BYTES_MAX) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#segmentBytesMax = segmentBytesMax;
  }

  /** Takes all chunks of a set, and gives their refs. They are written by `flush`. */
  add(set: EncodedSeriesSet): Float64Array {
    const { chunkByteOffsets, chunkByteLengths, chunkEncodings, data } = set;
    const count = chunkByteLengths.length;
    const refs = new Float64Array(count);
    const buffer = this.#buffer;
    for (let chunk = 0; chunk < count; chunk++) {
      const offset = chunkByteOffsets[chunk] as number;
      const length = chunkByteLengths[chunk] as number;
      const encoding = chunkEncodings[chunk] as number;
      if (
        this.#segmentBytes === 0 ||
        this.#segmentBytes + length + FRAME_BYTES_MAX > this.#segmentBytesMax
      ) {
        this.#beginSegment();
      }
      refs[chunk] = (this.#segmentCount - 1) * SEGMENT_REFS + this.#segmentBytes;
      const begin = buffer.length;
      buffer.uvarint(length);
      const body = buffer.length;
      buffer.byte(encoding);
      buffer.appendPart(data, offset, offset + length);
      writeChecksum(buffer, body);
      const sizeBytes = buffer.length - begin;
      this.#segmentBytes += sizeBytes;
      if (sizeBytes > this.chunkBytesMax) this.chunkBytesMax = sizeBytes;
      this.sampleCount += chunkSampleCount(set, chunk);
    }
    this.chunkCount += count;
    return refs;
  }

  async flush(): Promise<void> {
    const bytes = this.#buffer.written;
    let begin = 0;
    for (const cut of this.#cuts) {
      await this.#file?.append(bytes.subarray(begin, cut));
      await this.#nextFile();
      begin = cut;
    }
    await this.#file?.append(bytes.subarray(begin));
    this.#cuts = [];
    this.#buffer.length = 0;
  }

  async finish(): Promise<BlockFile[]> {
    await this.flush();
    await this.#finishFile();
    return this.#segments;
  }

  async abandon(): Promise<void> {
    await this.#file?.abandon();
    this.#file = undefined;
  }

  #beginSegment(): void {
    this.#cuts.push(this.#buffer.length);
    this.#segmentCount++;
    this.#segmentBytes = HEADER_BYTES;
    this.#buffer.uint32(CHUNKS_MAGIC);
    this.#buffer.byte(CHUNKS_VERSION);
    this.#buffer.zeros(3);
  }

  async #nextFile(): Promise<void> {
    await this.#finishFile();
    const path = segmentFile(this.#segments.length + 1);
    this.#file = await OutputFile.create(this.#fileSystem, `${this.#directory}/${path}`);
    this.#segments.push({ path, sizeBytes: 0 });
  }

  async #finishFile(): Promise<void> {
    const file = this.#file;
    const segment = this.#segments.at(-1);
    if (file === undefined || segment === undefined) return;
    await file.finish();
    this.#file = undefined;
    segment.sizeBytes = file.sizeBytes;
  }
}

/** All of Prometheus' encodings begin with the number of samples; an aggregate has those of its first part, the count. */
export function chunkSampleCount(set: EncodedSeriesSet, chunk: number): number {
  const { data } = set;
  if ((set.chunkByteLengths[chunk] as number) < 2) return 0;
  let at = set.chunkByteOffsets[chunk] as number;
  if (set.chunkEncodings[chunk] === CHUNK_ENCODING.aggregates) {
    if (data[at] === 0) return 0;
    while ((data[at] as number) >= 128) at++;
    at += 2;
  }
  return ((data[at] as number) << 8) | (data[at + 1] as number);
}
