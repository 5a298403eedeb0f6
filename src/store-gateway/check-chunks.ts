import { OpError } from "../base/errors.ts";
import type { Work } from "../base/work.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import { repairChunks } from "../tsdb/block/repair-chunks.ts";

/** Decodes each chunk of samples, for damage and flaws that its checksum does not show. Throws OpError "corruption". */
export function* checkChunks(set: EncodedSeriesSet, mayRepair: boolean): Work<EncodedSeriesSet> {
  // Tombstones may have narrowed the times of any chunk.
  const clipped = new Uint8Array(set.chunkEncodings.length).fill(1);
  const repaired = (yield* repairChunks({ set, clipped }, false)).set;
  if (repaired === set || mayRepair) return repaired;
  throw new OpError("corruption", "malformed chunk: it is empty or repeats a timestamp");
}
