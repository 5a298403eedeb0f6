import type { Work } from "../base/work.ts";
import { ChunkKernel } from "../kernel/host/chunk-kernel.ts";
import { type EncodedSeriesSet, isSampleEncoding } from "../storage/encoded-series.ts";
import { opaqueEncoding } from "../storage/opaque-chunks.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

let kernel: ChunkKernel | undefined;

/** Decodes each chunk of samples, for damage that its checksum does not show. Throws OpError "corruption". */
export function* checkChunks(set: EncodedSeriesSet): Work<void> {
  const { data, chunkEncodings, chunkByteOffsets, chunkByteLengths } = set;
  kernel ??= new ChunkKernel();
  for (const [chunk, encoding] of chunkEncodings.entries()) {
    if (!isSampleEncoding(encoding) || opaqueEncoding(set, chunk) !== undefined) continue;
    const [offset, length] = [chunkByteOffsets[chunk] as number, chunkByteLengths[chunk] as number];
    kernel.fingerprints([{ ...ALL_TIME, encoding, data, offset, length }]);
    yield;
  }
}
