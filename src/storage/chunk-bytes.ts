import { inSteps, type Work } from "../base/work.ts";
import type { EncodedSeriesSet } from "./encoded-series.ts";

const STEP_CHUNKS = 32_768;

/** The size of all chunks. Does not touch the chunk data. */
export function* chunkBytesOf({ chunkByteLengths }: EncodedSeriesSet): Work<number> {
  let sizeBytes = 0;
  yield* inSteps(chunkByteLengths.length, STEP_CHUNKS, (from, to) => {
    sizeBytes += sum(chunkByteLengths, from, to);
  });
  return sizeBytes;
}

function sum(numbers: Uint32Array, from: number, to: number): number {
  let total = 0;
  for (let i = from; i < to; i++) total += numbers[i] as number;
  return total;
}
