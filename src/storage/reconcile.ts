/** Lets the caller of a merge (merge.ts) replace the chunks of series whose copies overlap without being equal. */
import { copyBytes, inSteps, type Work } from "../base/work.ts";
import type { EncodedChunk } from "../kernel/host/chunk-kernel.ts";
import type { EncodedSeriesSet } from "./encoded-series.ts";
import type { MergedChunks, SeriesMembers } from "./merge-chunks.ts";
import { checkAddressable } from "./select-limits.ts";

/** A series as one replica or block has it. */
export interface Copy {
  readonly set: EncodedSeriesSet;
  readonly series: number;
}

/** `chunks`: those of all copies by minimum time, without repeats. Returns their replacement, if any. */
export type Reconcile = (
  chunks: readonly EncodedChunk[],
  copies: readonly Copy[],
) => readonly EncodedChunk[] | undefined;

const STEP_CHUNKS = 65_536;
/** Decoding a chunk takes about as long as scanning the times of this many. */
const DECODE_COST = 512;
const STEP_SERIES = 256;
/** Times, encoding, offset and length. */
const CHUNK_ROW_BYTES = 25;

export function chunkAt(set: MergedChunks, chunk: number): EncodedChunk {
  return {
    minTimeMs: set.chunkMinTimesMs[chunk] as number,
    maxTimeMs: set.chunkMaxTimesMs[chunk] as number,
    encoding: set.chunkEncodings[chunk] as number,
    data: set.data,
    offset: set.chunkByteOffsets[chunk] as number,
    length: set.chunkByteLengths[chunk] as number,
  };
}

export function* reconciled(
  merged: MergedChunks,
  sets: readonly EncodedSeriesSet[],
  { count, memberOffsets, memberSets, memberSeries }: SeriesMembers,
  reconcile: Reconcile,
): Work<MergedChunks> {
  const replaced = new Map<number, readonly EncodedChunk[]>();
  for (let series = 0, cost = 0; series < count; series++) {
    const chunkCount = chunkCountOf(merged, series);
    cost += 1 + chunkCount;
    if (cost > STEP_CHUNKS) {
      cost = 0;
      yield;
    }
    if (!hasOverlap(merged, series)) continue;
    const copies: Copy[] = [];
    for (
      let at = memberOffsets[series] as number;
      at < (memberOffsets[series + 1] as number);
      at++
    ) {
      const set = sets[memberSets[at] as number] as EncodedSeriesSet;
      copies.push({ set, series: memberSeries[at] as number });
    }
    // Equal copies with out-of-order chunks.
    if (copies.every((one) => chunkCountOf(one.set, one.series) === chunkCount)) continue;
    const chunks = reconcile(chunksOfSeries(merged, series), copies);
    if (chunks !== undefined) replaced.set(series, chunks);
    cost += chunks === undefined ? DECODE_COST * chunkCount : STEP_CHUNKS;
  }
  return replaced.size === 0 ? merged : yield* withChunks(merged, replaced);
}

function chunkCountOf({ chunkOffsets }: MergedChunks, series: number): number {
  return (chunkOffsets[series + 1] as number) - (chunkOffsets[series] as number);
}

function hasOverlap(set: MergedChunks, series: number): boolean {
  const end = set.chunkOffsets[series + 1] as number;
  for (let chunk = (set.chunkOffsets[series] as number) + 1; chunk < end; chunk++) {
    if ((set.chunkMinTimesMs[chunk] as number) <= (set.chunkMaxTimesMs[chunk - 1] as number))
      return true;
  }
  return false;
}

function chunksOfSeries(set: MergedChunks, series: number): EncodedChunk[] {
  const chunks: EncodedChunk[] = [];
  const end = set.chunkOffsets[series + 1] as number;
  for (let at = set.chunkOffsets[series] as number; at < end; at++) chunks.push(chunkAt(set, at));
  return chunks;
}

/** A copy in which some series have other chunks. */
export function* withChunks(
  set: MergedChunks,
  replaced: ReadonlyMap<number, readonly EncodedChunk[]>,
): Work<MergedChunks> {
  let [count, sizeBytes] = [set.chunkByteLengths.length, set.data.length];
  for (const [series, chunks] of replaced) {
    count += chunks.length - chunkCountOf(set, series);
    for (const { data, length } of chunks) if (data !== set.data) sizeBytes += length;
  }
  checkAddressable(sizeBytes, "chunks");
  yield sizeBytes + CHUNK_ROW_BYTES * count;
  const result = {
    chunkOffsets: new Uint32Array(set.chunkOffsets.length),
    chunkMinTimesMs: new Float64Array(count),
    chunkMaxTimesMs: new Float64Array(count),
    chunkEncodings: new Uint8Array(count),
    chunkByteOffsets: new Uint32Array(count),
    chunkByteLengths: new Uint32Array(count),
    data: new Uint8Array(sizeBytes),
  };
  yield* copyBytes(set.data, result.data, 0);
  let [at, usedBytes] = [0, set.data.length];
  const add = ({ minTimeMs, maxTimeMs, encoding, data, offset, length }: EncodedChunk): void => {
    result.chunkMinTimesMs[at] = minTimeMs;
    result.chunkMaxTimesMs[at] = maxTimeMs;
    result.chunkEncodings[at] = encoding;
    result.chunkByteLengths[at] = length;
    result.chunkByteOffsets[at++] = data === set.data ? offset : usedBytes;
    if (data === set.data) return;
    result.data.set(data.subarray(offset, offset + length), usedBytes);
    usedBytes += length;
  };
  yield* inSteps(set.chunkOffsets.length - 1, STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) {
      for (const chunk of replaced.get(series) ?? chunksOfSeries(set, series)) add(chunk);
      result.chunkOffsets[series + 1] = at;
    }
  });
  return result;
}
