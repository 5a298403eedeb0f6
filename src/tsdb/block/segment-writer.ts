import { ByteWriter } from "../../base/byte-writer.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { CHUNKS_MAGIC, CHUNKS_VERSION, SEGMENT_REFS, segmentFile } from "./block-files.ts";
import { OutputFile } from "./output-file.ts";
import { writeChecksum } from "./section-reader.ts";

const HEADER_BYTES = 8;
/** Length, encoding and checksum of a chunk, at most. */
export const FRAME_BYTES_MAX = 10;

export interface Segment {
  readonly path: string;
  sizeBytes: number;
}

/** The chunk segments of one block, which several writers may add to. */
export interface SegmentList {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly segmentBytesMax: number;
  readonly segments: Segment[];
}

/** Fills one segment after the other, https://github.com/prometheus/prometheus/blob/main/tsdb/docs/format/chunks.md */
export class SegmentWriter {
  readonly #list: SegmentList;
  readonly #buffer = new ByteWriter();
  /** Where in the buffer the next segments begin. */
  #cuts: { readonly at: number; readonly path: string }[] = [];
  #file: OutputFile | undefined;
  /** The one that is being filled. Its size includes the buffer. */
  #segment: Segment | undefined;
  #firstRef = 0;
  /** Of the largest chunk, with its frame. */
  chunkBytesMax = 0;

  constructor(list: SegmentList) {
    this.#list = list;
  }

  /** Takes `prefix` and bytes [begin, end) of `data` as one chunk, and returns its ref. It is written by `flush`. */
  add(encoding: number, data: Uint8Array, begin: number, end: number, prefix?: ByteWriter): number {
    const length = (prefix?.length ?? 0) + end - begin;
    const segment = this.#segmentFor(length);
    const ref = this.#firstRef + segment.sizeBytes;
    const buffer = this.#buffer;
    const frame = buffer.length;
    buffer.uvarint(length);
    const body = buffer.length;
    buffer.byte(encoding);
    if (prefix !== undefined) buffer.appendPart(prefix.buffer, 0, prefix.length);
    buffer.appendPart(data, begin, end);
    writeChecksum(buffer, body);
    segment.sizeBytes += buffer.length - frame;
    this.chunkBytesMax = Math.max(this.chunkBytesMax, buffer.length - frame);
    return ref;
  }

  async flush(): Promise<void> {
    const bytes = this.#buffer.written;
    if (bytes.length === 0) return;
    const { fileSystem, directory } = this.#list;
    let begin = 0;
    for (const { at, path } of this.#cuts) {
      await this.#file?.append(bytes.subarray(begin, at));
      await this.#finishFile();
      this.#file = await OutputFile.create(fileSystem, `${directory}/${path}`);
      begin = at;
    }
    await this.#file?.append(bytes.subarray(begin));
    this.#cuts = [];
    this.#buffer.length = 0;
  }

  async finish(): Promise<void> {
    await this.flush();
    await this.#finishFile();
  }

  async abandon(): Promise<void> {
    await this.#file?.abandon();
    this.#file = undefined;
  }

  #segmentFor(chunkBytes: number): Segment {
    const { segments, segmentBytesMax } = this.#list;
    const current = this.#segment;
    if (current && current.sizeBytes + chunkBytes + FRAME_BYTES_MAX <= segmentBytesMax)
      return current;
    const next = { path: segmentFile(segments.length + 1), sizeBytes: HEADER_BYTES };
    this.#segment = next;
    this.#firstRef = segments.length * SEGMENT_REFS;
    segments.push(next);
    this.#cuts.push({ at: this.#buffer.length, path: next.path });
    this.#buffer.uint32(CHUNKS_MAGIC);
    this.#buffer.byte(CHUNKS_VERSION);
    this.#buffer.zeros(3);
    return next;
  }

  async #finishFile(): Promise<void> {
    await this.#file?.finish();
    this.#file = undefined;
  }
}
