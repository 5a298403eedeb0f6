import { ChunkKernel, type EncodedChunk, type NewChunk } from "../../kernel/host/chunk-kernel.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isFloatEncoding,
} from "../../storage/encoded-series.ts";
import { chunkBytes } from "../../storage/opaque-chunks.ts";
import { chunkAt } from "../../storage/reconcile.ts";
import { chunkSampleCount } from "./chunk-writer.ts";
import { ChunkList } from "./merge-chunks.ts";

const DAY_MS = 86_400_000;
const PACKED_SAMPLES_MAX = 65_535;
/** What a chunk costs beside its content: its frame, and its times and ref in the index. */
const CHUNK_OVERHEAD_BYTES = 14;

/** The number of the UTC day. */
export function dayOf(timeMs: number): number {
  return Math.floor(timeMs / DAY_MS);
}

/** Turns the float chunks of series into those of a lossless copy: one packed chunk for each UTC day. */
export class ChunkPacker {
  readonly #kernel = new ChunkKernel();

  /** The set itself if it needs no packing. The chunks of each series must ascend without overlap. Throws OpError "corruption". */
  pack(set: EncodedSeriesSet): EncodedSeriesSet {
    if (!needsPacking(set)) return set;
    const output = new ChunkList();
    const chunkOffsets = new Uint32Array(set.seriesCount + 1);
    for (let series = 0; series < set.seriesCount; series++) {
      const end = set.chunkOffsets[series + 1] as number;
      for (let from = set.chunkOffsets[series] as number; from < end;) {
        const to = endOfRun(set, from, end);
        const packed = isFinal(set, from, to) ? undefined : this.#packRun(set, from, to);
        if (packed === undefined) copyChunks(output, set, from, to);
        for (const { minTimeMs, maxTimeMs, bytes } of packed ?? []) {
          output.add(minTimeMs, maxTimeMs, CHUNK_ENCODING.packed, bytes);
        }
        from = to;
      }
      chunkOffsets[series + 1] = output.count;
    }
    return { ...set, chunkOffsets, ...output.columns() };
  }

  /** Undefined: the chunks are raw ones, and smaller as they are. */
  #packRun(set: EncodedSeriesSet, from: number, to: number): NewChunk[] | undefined {
    const chunks: EncodedChunk[] = [];
    for (let chunk = from; chunk < to; chunk++) chunks.push(chunkAt(set, chunk));
    const packed = this.#packDays(chunks);
    if (chunks.some(({ encoding }) => encoding === CHUNK_ENCODING.packed)) return packed;
    let savedBytes = 0;
    for (const { length } of chunks) savedBytes += length + CHUNK_OVERHEAD_BYTES;
    for (const { bytes } of packed) savedBytes -= bytes.length + CHUNK_OVERHEAD_BYTES;
    return savedBytes < 0 ? undefined : packed;
  }

  #packDays(chunks: readonly EncodedChunk[]): NewChunk[] {
    const samples = this.#kernel.decode(chunks);
    const [firstMs, lastMs] = [samples.times[0], samples.times.at(-1)];
    if (firstMs === undefined || lastMs === undefined) return [];
    if (dayOf(firstMs) === dayOf(lastMs)) return this.#kernel.pack(samples);
    // Packing may grow the kernel's memory, which detaches its views.
    const [times, values] = [samples.times.slice(), samples.values.slice()];
    const packed: NewChunk[] = [];
    for (let from = 0, to = 0; from < times.length; from = to) {
      const day = dayOf(times[from] as number);
      while (to < times.length && dayOf(times[to] as number) === day) to++;
      const columns = { times: times.subarray(from, to), values: values.subarray(from, to) };
      for (const chunk of this.#kernel.pack(columns)) {
        packed.push({ ...chunk, bytes: chunk.bytes.slice() });
      }
    }
    return packed;
  }
}

function needsPacking(set: EncodedSeriesSet): boolean {
  for (let series = 0; series < set.seriesCount; series++) {
    const end = set.chunkOffsets[series + 1] as number;
    for (let from = set.chunkOffsets[series] as number; from < end;) {
      const to = endOfRun(set, from, end);
      if (!isFinal(set, from, to)) return true;
      from = to;
    }
  }
  return false;
}

/** A packed chunk has no place for start times, which the third byte of an XOR2 chunk announces. */
function isPackable(set: EncodedSeriesSet, chunk: number): boolean {
  const encoding = set.chunkEncodings[chunk];
  if (encoding !== CHUNK_ENCODING.xor2) return isFloatEncoding(encoding);
  return chunkBytes(set, chunk)[2] === 0;
}

/** A run is one chunk that cannot be packed, or packable neighbours that share days. */
function endOfRun(set: EncodedSeriesSet, from: number, end: number): number {
  let to = from + 1;
  if (!isPackable(set, from)) return to;
  while (
    to < end &&
    dayOf(set.chunkMinTimesMs[to] as number) === dayOf(set.chunkMaxTimesMs[to - 1] as number) &&
    isPackable(set, to)
  ) {
    to++;
  }
  return to;
}

/** The run cannot be packed, or is in as few packed chunks as can hold it. */
function isFinal(set: EncodedSeriesSet, from: number, to: number): boolean {
  if (!isPackable(set, from)) return true;
  let samples = 0;
  for (let chunk = from; chunk < to; chunk++) {
    if (set.chunkEncodings[chunk] !== CHUNK_ENCODING.packed) return false;
    samples += chunkSampleCount(set, chunk);
  }
  return to - from <= Math.ceil(samples / PACKED_SAMPLES_MAX);
}

function copyChunks(output: ChunkList, set: EncodedSeriesSet, from: number, to: number): void {
  for (let chunk = from; chunk < to; chunk++) {
    output.add(
      set.chunkMinTimesMs[chunk] as number,
      set.chunkMaxTimesMs[chunk] as number,
      set.chunkEncodings[chunk] as number,
      chunkBytes(set, chunk),
    );
  }
}
