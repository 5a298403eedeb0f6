import type { FileSystem } from "../../base/file-system.ts";
import { ST_COUNT_MASK } from "../../kernel/layout/chunks.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isHistogramWithStarts,
} from "../../storage/encoded-series.ts";
import type { BlockFile } from "./block-meta.ts";
import { type Segment, SegmentWriter } from "./segment-writer.ts";
import { TimesSharer } from "./shared-times.ts";

export const SEGMENT_BYTES_MAX = 512 * 1024 * 1024;

/** The chunks of a block. They are copied as they are, except that packed ones share their times, in segments of their own. */
export class ChunkWriter {
  readonly #segments: Segment[] = [];
  readonly #chunks: SegmentWriter;
  readonly #times: SegmentWriter;
  #sharer: TimesSharer | undefined;
  chunkCount = 0;
  sampleCount = 0;

  constructor(fileSystem: FileSystem, directory: string, segmentBytesMax = SEGMENT_BYTES_MAX) {
    const list = { fileSystem, directory, segmentBytesMax, segments: this.#segments };
    this.#chunks = new SegmentWriter(list);
    this.#times = new SegmentWriter(list);
  }

  /** Of the largest chunk, with its frame. Shared times are no larger, because one chunk keeps them. */
  get chunkBytesMax(): number {
    return this.#chunks.chunkBytesMax;
  }

  /** Takes all chunks of a set, and gives their refs. They are written by `flush`. */
  add(set: EncodedSeriesSet): Float64Array {
    const { chunkByteOffsets, chunkByteLengths, chunkEncodings, data } = set;
    const count = chunkByteLengths.length;
    const refs = new Float64Array(count);
    for (let chunk = 0; chunk < count; chunk++) {
      const begin = chunkByteOffsets[chunk] as number;
      const end = begin + (chunkByteLengths[chunk] as number);
      const encoding = chunkEncodings[chunk] as number;
      refs[chunk] =
        encoding === CHUNK_ENCODING.packed
          ? (this.#sharer ??= new TimesSharer(this.#chunks, this.#times)).add(data, begin, end)
          : this.#chunks.add(encoding, data, begin, end);
      this.sampleCount += chunkSampleCount(set, chunk);
    }
    this.chunkCount += count;
    return refs;
  }

  async flush(): Promise<void> {
    await this.#chunks.flush();
    await this.#times.flush();
  }

  async finish(): Promise<BlockFile[]> {
    await this.#chunks.finish();
    await this.#times.finish();
    return this.#segments;
  }

  async abandon(): Promise<void> {
    try {
      await this.#chunks.abandon();
    } finally {
      await this.#times.abandon();
    }
  }
}

/** Packed chunks and all of Prometheus' begin with the number of samples; an aggregate has those of its first part, the count. */
export function chunkSampleCount(set: EncodedSeriesSet, chunk: number): number {
  const { data } = set;
  if ((set.chunkByteLengths[chunk] as number) < 2) return 0;
  let at = set.chunkByteOffsets[chunk] as number;
  if (set.chunkEncodings[chunk] === CHUNK_ENCODING.aggregates) {
    if (data[at] === 0) return 0;
    while ((data[at] as number) >= 128) at++;
    at += 2;
  }
  const count = ((data[at] as number) << 8) | (data[at + 1] as number);
  return isHistogramWithStarts(set.chunkEncodings[chunk]) ? count & ST_COUNT_MASK : count;
}
