/** Flaws of other programs' chunks that only decoding shows. docs/internals/formats/foreign-blocks.md lists them. */
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { ChunkKernel, type Columns, type NewChunk } from "../../kernel/host/chunk-kernel.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isSampleEncoding,
} from "../../storage/encoded-series.ts";
import { chunkBytes } from "../../storage/opaque-chunks.ts";
import { ChunkList } from "./merge-chunks.ts";
import type { ClippedSet } from "./tombstoned-windows.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

let kernel: ChunkKernel | undefined;

/**
 * Decodes each chunk. Drops empty ones, keeps the first of samples with one timestamp, and gives a chunk that is not clipped the
 * times of its samples. Returns `batch` itself if nothing is wrong. Throws OpError "corruption" for a chunk that cannot be decoded,
 * and unless `mayWiden`, for one with samples outside its times.
 */
export function* repairChunks(batch: ClippedSet, mayWiden: boolean): Work<ClippedSet> {
  const { set, clipped } = batch;
  const replaced = new Map<number, NewChunk[]>();
  for (let chunk = 0; chunk < set.chunkEncodings.length; chunk++) {
    const pieces = replacementOf(set, chunk, clipped[chunk] !== 0, mayWiden);
    if (pieces !== undefined) replaced.set(chunk, pieces);
    yield;
  }
  if (replaced.size === 0) return batch;
  const output = new ChunkList();
  const flags: number[] = [];
  const chunkOffsets = new Uint32Array(set.seriesCount + 1);
  for (let series = 0; series < set.seriesCount; series++) {
    const pieces: (NewChunk & { readonly chunk: number })[] = [];
    for (let chunk = set.chunkOffsets[series]!; chunk < set.chunkOffsets[series + 1]!; chunk++) {
      for (const piece of replaced.get(chunk) ?? [asStored(set, chunk)]) {
        pieces.push({ ...piece, chunk });
      }
    }
    pieces.sort((a, b) => a.minTimeMs - b.minTimeMs);
    for (const { minTimeMs, maxTimeMs, bytes, chunk } of pieces) {
      output.add(minTimeMs, maxTimeMs, set.chunkEncodings[chunk]!, bytes);
      flags.push(clipped[chunk]!);
    }
    chunkOffsets[series + 1] = output.count;
  }
  return { set: { ...set, chunkOffsets, ...output.columns() }, clipped: Uint8Array.from(flags) };
}

function asStored(set: EncodedSeriesSet, chunk: number): NewChunk {
  const [minTimeMs, maxTimeMs] = [set.chunkMinTimesMs[chunk]!, set.chunkMaxTimesMs[chunk]!];
  return { minTimeMs, maxTimeMs, bytes: chunkBytes(set, chunk) };
}

/** Undefined: the chunk stays. */
function replacementOf(
  set: EncodedSeriesSet,
  chunk: number,
  isClipped: boolean,
  mayWiden: boolean,
): NewChunk[] | undefined {
  const encoding = set.chunkEncodings[chunk]!;
  if (!isSampleEncoding(encoding)) return undefined;
  const stored = asStored(set, chunk);
  const { bytes: data, minTimeMs, maxTimeMs } = stored;
  kernel ??= new ChunkKernel();
  // Only an XOR chunk decodes with repeated times.
  const samples =
    encoding === CHUNK_ENCODING.xor
      ? kernel.decodePoints(data)
      : kernel.fingerprints([{ ...ALL_TIME, encoding, data, offset: 0, length: data.length }]);
  const { times } = samples;
  if (times.length === 0) return [];
  const [firstMs, lastMs] = [times[0]!, times.at(-1)!];
  if (!isClipped && !mayWiden && (firstMs < minTimeMs || lastMs > maxTimeMs)) {
    throw new OpError("corruption", "a chunk has samples outside its time range in the index");
  }
  if (hasRepeats(times)) {
    const kept = distinct(samples, isClipped ? stored : ALL_TIME);
    return kernel.encodeSamples(kept).map((piece) => ({ ...piece, bytes: piece.bytes.slice() }));
  }
  if (isClipped || (firstMs === minTimeMs && lastMs === maxTimeMs)) return undefined;
  return [{ minTimeMs: firstMs, maxTimeMs: lastMs, bytes: data }];
}

function hasRepeats(times: Float64Array): boolean {
  for (let i = 1; i < times.length; i++) if (times[i] === times[i - 1]) return true;
  return false;
}

function distinct({ times, values }: Columns, { minTimeMs, maxTimeMs }: typeof ALL_TIME): Columns {
  const isKept = (_: unknown, i: number): boolean =>
    times[i] !== times[i - 1] && times[i]! >= minTimeMs && times[i]! <= maxTimeMs;
  // As bits, because copying a staleness marker as a number may change it.
  const bits = new BigUint64Array(values.buffer, values.byteOffset, values.length);
  return { times: times.filter(isKept), values: new Float64Array(bits.filter(isKept).buffer) };
}
