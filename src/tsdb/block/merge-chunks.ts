import { Buffer } from "node:buffer";
import { ByteWriter } from "../../base/byte-writer.ts";
import { OpError } from "../../base/errors.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import {
  CHUNK_ENCODING,
  type ChunkColumns,
  type EncodedSeriesSet,
} from "../../storage/encoded-series.ts";
import { describeOpaqueChunk, formatSeries, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import { checkAddressable } from "../../storage/select-limits.ts";
import { conflictingTimes } from "./majority.ts";
import { SampleCodec } from "./sample-codec.ts";
import type { ValueConflicts } from "./value-conflicts.ts";

export interface MergeOptions {
  /** Inclusive: samples outside of them are left out. */
  readonly minTimeMs?: number;
  readonly maxTimeMs?: number;
  /** By chunk: not 0 where the chunk holds samples outside of the times that the set gives for it. Absent: no chunk does. */
  readonly clipped?: Uint8Array;
}

/**
 * Makes the chunks of series what a block wants: ascending, without overlap, none raw. Sets come from replicas, out-of-order samples, or
 * several blocks, with the chunks of each series sorted by minimum time.
 *
 * A chunk that is there twice is dropped without decoding. One that overlaps no other is copied as it is. Only what is left is decoded,
 * merged (`SampleCodec.decode` decides between samples with the same time) and encoded again in chunks of 120 samples, as
 * Prometheus does in its vertical compaction.
 */
export class ChunkMerger {
  readonly #codec = new SampleCodec();
  readonly #conflicts: ValueConflicts | undefined;

  /** `conflicts` is added to. Without it, values are not compared. */
  constructor(conflicts?: ValueConflicts) {
    this.#conflicts = conflicts;
  }

  /** The set itself where nothing is to be done. Series may lose all of their chunks. Throws OpError "corruption" or "unsupported-chunk-encoding". */
  merge(set: EncodedSeriesSet, options: MergeOptions = {}): EncodedSeriesSet {
    const { minTimeMs = -Infinity, maxTimeMs = Infinity, clipped } = options;
    if (isClean(set, minTimeMs, maxTimeMs, clipped)) return set;
    const output = new ChunkList();
    const chunkOffsets = new Uint32Array(set.seriesCount + 1);
    for (let series = 0; series < set.seriesCount; series++) {
      const end = set.chunkOffsets[series + 1] as number;
      let group: number[] = [];
      let groupEndMs = -Infinity;
      for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
        const firstMs = set.chunkMinTimesMs[chunk] as number;
        const lastMs = set.chunkMaxTimesMs[chunk] as number;
        if (firstMs > maxTimeMs || lastMs < minTimeMs) continue;
        if (firstMs > groupEndMs) {
          this.#addGroup(output, set, group, minTimeMs, maxTimeMs, clipped);
          group = [];
        } else if (isRepeated(set, group, chunk, clipped)) {
          continue;
        }
        group.push(chunk);
        groupEndMs = Math.max(groupEndMs, lastMs);
      }
      this.#addGroup(output, set, group, minTimeMs, maxTimeMs, clipped);
      chunkOffsets[series + 1] = output.count;
    }
    return { ...set, chunkOffsets, ...output.columns() };
  }

  /** Chunks of a series that overlap no others. */
  #addGroup(
    output: ChunkList,
    set: EncodedSeriesSet,
    group: readonly number[],
    minTimeMs: number,
    maxTimeMs: number,
    clipped: Uint8Array | undefined,
  ): void {
    const [first] = group;
    if (first === undefined) return;
    const firstMs = set.chunkMinTimesMs[first] as number;
    const lastMs = set.chunkMaxTimesMs[first] as number;
    const isWhole = firstMs >= minTimeMs && lastMs <= maxTimeMs && !clipped?.[first];
    const encoding = set.chunkEncodings[first] as number;
    // Aggregates are kept or dropped as a whole: their windows cannot be cut.
    const isKept = encoding === CHUNK_ENCODING.aggregates || isWhole;
    if (group.length === 1 && isKept && encoding !== CHUNK_ENCODING.raw) {
      const offset = set.chunkByteOffsets[first] as number;
      const bytes = set.data.subarray(offset, offset + (set.chunkByteLengths[first] as number));
      output.add(firstMs, lastMs, encoding, bytes);
      return;
    }
    const opaque = group.find((chunk) => opaqueEncoding(set, chunk) !== undefined);
    if (opaque !== undefined) {
      const message = `${describeOpaqueChunk(set, opaque)}, which cannot be merged or cut`;
      throw new OpError("unsupported-chunk-encoding", message);
    }
    const chunks = group.map((chunk) => describe(set, chunk, minTimeMs, maxTimeMs));
    if (this.#conflicts !== undefined) noteConflicts(this.#conflicts, set, first, chunks);
    const samples = this.#codec.decode(chunks);
    for (const chunk of this.#codec.encode(samples)) {
      output.add(chunk.minTimeMs, chunk.maxTimeMs, chunk.encoding, chunk.bytes);
    }
  }
}

function noteConflicts(
  conflicts: ValueConflicts,
  set: EncodedSeriesSet,
  firstChunk: number,
  chunks: readonly EncodedChunk[],
): void {
  const timesMs = conflictingTimes(chunks);
  const [timeMs] = timesMs;
  if (timeMs === undefined) return;
  conflicts.count += new Set(timesMs).size;
  conflicts.timeMs ??= timeMs;
  conflicts.series ??= formatSeries(set, set.chunkOffsets.findIndex((at) => at > firstChunk) - 1);
}

function isClean(
  set: EncodedSeriesSet,
  minTimeMs: number,
  maxTimeMs: number,
  clipped: Uint8Array | undefined,
): boolean {
  const { chunkOffsets, chunkMinTimesMs, chunkMaxTimesMs, chunkEncodings } = set;
  for (let series = 0; series < set.seriesCount; series++) {
    let lastMs = -Infinity;
    const end = chunkOffsets[series + 1] as number;
    for (let chunk = chunkOffsets[series] as number; chunk < end; chunk++) {
      const firstMs = chunkMinTimesMs[chunk] as number;
      if (firstMs <= lastMs || firstMs < minTimeMs) return false;
      lastMs = chunkMaxTimesMs[chunk] as number;
      if (lastMs > maxTimeMs || chunkEncodings[chunk] === CHUNK_ENCODING.raw) return false;
      if (clipped?.[chunk]) return false;
    }
  }
  return true;
}

function describe(
  set: EncodedSeriesSet,
  chunk: number,
  minTimeMs: number,
  maxTimeMs: number,
): EncodedChunk {
  return {
    encoding: set.chunkEncodings[chunk] as number,
    data: set.data,
    offset: set.chunkByteOffsets[chunk] as number,
    length: set.chunkByteLengths[chunk] as number,
    minTimeMs: Math.max(minTimeMs, set.chunkMinTimesMs[chunk] as number),
    maxTimeMs: Math.min(maxTimeMs, set.chunkMaxTimesMs[chunk] as number),
  };
}

/** One of the group is the same, to the byte. */
function isRepeated(
  set: EncodedSeriesSet,
  group: readonly number[],
  chunk: number,
  clipped: Uint8Array | undefined,
): boolean {
  const { chunkMinTimesMs, chunkMaxTimesMs, chunkByteLengths, chunkByteOffsets, data } = set;
  const offset = chunkByteOffsets[chunk] as number;
  const length = chunkByteLengths[chunk] as number;
  // Sorted by minimum time: those that begin with this one are the last.
  for (let i = group.length - 1; i >= 0; i--) {
    const other = group[i] as number;
    if (chunkMinTimesMs[other] !== chunkMinTimesMs[chunk]) return false;
    if (chunkMaxTimesMs[other] !== chunkMaxTimesMs[chunk]) continue;
    if (chunkByteLengths[other] !== length || clipped?.[other] !== clipped?.[chunk]) continue;
    if (set.chunkEncodings[other] !== set.chunkEncodings[chunk]) continue;
    const otherOffset = chunkByteOffsets[other] as number;
    const bytes = data.subarray(offset, offset + length);
    if (Buffer.compare(bytes, data.subarray(otherOffset, otherOffset + length)) === 0) return true;
  }
  return false;
}

/** Chunks of new series, one after the other. */
export class ChunkList {
  readonly #minTimes: number[] = [];
  readonly #maxTimes: number[] = [];
  readonly #encodings: number[] = [];
  readonly #offsets: number[] = [];
  readonly #lengths: number[] = [];
  readonly #data = new ByteWriter();

  get count(): number {
    return this.#lengths.length;
  }

  add(minTimeMs: number, maxTimeMs: number, encoding: number, bytes: Uint8Array): void {
    checkAddressable(this.#data.length + bytes.length, "chunks");
    this.#minTimes.push(minTimeMs);
    this.#maxTimes.push(maxTimeMs);
    this.#encodings.push(encoding);
    this.#offsets.push(this.#data.length);
    this.#lengths.push(bytes.length);
    this.#data.append(bytes);
  }

  columns(): ChunkColumns {
    return {
      chunkMinTimesMs: Float64Array.from(this.#minTimes),
      chunkMaxTimesMs: Float64Array.from(this.#maxTimes),
      chunkEncodings: Uint8Array.from(this.#encodings),
      chunkByteOffsets: Uint32Array.from(this.#offsets),
      chunkByteLengths: Uint32Array.from(this.#lengths),
      data: this.#data.written.slice(),
    };
  }
}
