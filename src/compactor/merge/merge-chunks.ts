/** The chunks of one series out of several sources. */
import { Buffer } from "node:buffer";
import { finish } from "../../base/work.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../../storage/encoded-series.ts";
import { chunkAt, withChunks } from "../../storage/reconcile.ts";
import { byMajority } from "../../tsdb/block/majority.ts";
import type { SeriesCursor } from "./series-cursor.ts";

export interface ChunkRef {
  readonly set: EncodedSeriesSet;
  readonly chunk: number;
}

/** The members have the same chunks, byte for byte. */
export function areReplicas(members: readonly SeriesCursor[]): boolean {
  const [first, ...others] = members;
  return first === undefined || others.every((other) => hasSameChunks(first, other));
}

/** Each member's chunks begin after those of the members before it, as in blocks of consecutive times. */
export function areConsecutive(members: readonly SeriesCursor[]): boolean {
  let endMs = -Infinity;
  for (const { set, series } of members) {
    const end = set.chunkOffsets[series + 1] as number;
    for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
      if ((set.chunkMinTimesMs[chunk] as number) <= endMs) return false;
      endMs = set.chunkMaxTimesMs[chunk] as number;
    }
  }
  return true;
}

function hasSameChunks(left: SeriesCursor, right: SeriesCursor): boolean {
  const from = left.set.chunkOffsets[left.series] as number;
  const otherFrom = right.set.chunkOffsets[right.series] as number;
  const count = (left.set.chunkOffsets[left.series + 1] as number) - from;
  if ((right.set.chunkOffsets[right.series + 1] as number) - otherFrom !== count) return false;
  for (let i = 0; i < count; i++) {
    if (!isSameChunk(left.set, from + i, right.set, otherFrom + i)) return false;
  }
  return true;
}

const vote = byMajority();

/** By minimum time, with the majority's value wherever the members differ. */
export function mergedChunks(members: readonly SeriesCursor[]): ChunkRef[] {
  const refs = sortedChunks(members);
  if (members.length < 3) return refs;
  const decided = vote(
    refs.map(({ set, chunk }) => chunkAt(set, chunk)),
    members,
  );
  if (decided === undefined) return refs;
  const empty = { ...emptySeriesSet(), chunkOffsets: new Uint32Array(2) };
  const set = { ...empty, ...finish(withChunks(empty, new Map([[0, decided]]))) };
  return decided.map((_, chunk) => ({ set, chunk }));
}

/** By minimum time, and those of the same time in the order of the members. What replicas have alike is there once. */
function sortedChunks(members: readonly SeriesCursor[]): ChunkRef[] {
  const all = members.flatMap(({ set, series }) => {
    const from = set.chunkOffsets[series] as number;
    const count = (set.chunkOffsets[series + 1] as number) - from;
    return Array.from({ length: count }, (_, i): ChunkRef => ({ set, chunk: from + i }));
  });
  // Sorting is stable.
  all.sort(
    (left, right) =>
      (left.set.chunkMinTimesMs[left.chunk] as number) -
      (right.set.chunkMinTimesMs[right.chunk] as number),
  );
  return all.filter(({ set, chunk }, i) => {
    const before = all[i - 1];
    return before === undefined || !isSameChunk(before.set, before.chunk, set, chunk);
  });
}

function isSameChunk(
  a: EncodedSeriesSet,
  chunk: number,
  b: EncodedSeriesSet,
  otherChunk: number,
): boolean {
  const length = a.chunkByteLengths[chunk] as number;
  if (
    b.chunkByteLengths[otherChunk] !== length ||
    b.chunkMinTimesMs[otherChunk] !== a.chunkMinTimesMs[chunk] ||
    b.chunkMaxTimesMs[otherChunk] !== a.chunkMaxTimesMs[chunk] ||
    b.chunkEncodings[otherChunk] !== a.chunkEncodings[chunk]
  ) {
    return false;
  }
  const at = a.chunkByteOffsets[chunk] as number;
  const other = b.chunkByteOffsets[otherChunk] as number;
  return bufferOf(a).compare(bufferOf(b), other, other + length, at, at + length) === 0;
}

const buffers = new WeakMap<EncodedSeriesSet, Buffer>();

function bufferOf(set: EncodedSeriesSet): Buffer {
  let buffer = buffers.get(set);
  if (buffer === undefined) {
    const { data } = set;
    buffer = Buffer.from(data.buffer, data.byteOffset, data.byteLength);
    buffers.set(set, buffer);
  }
  return buffer;
}
