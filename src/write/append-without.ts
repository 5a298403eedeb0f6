import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import type { Appender } from "./appender.ts";
import { renumbered, selectRows, type WriteBatch } from "./batch.ts";
import { histogramsOf, startAgesOf } from "./rows.ts";

/** Appends all but the samples that have a 1 in `isLeftOut`. Rejections refer to the rows of `batch`. */
export async function appendWithout(
  appender: Appender,
  batch: WriteBatch,
  limits: Limits,
  isLeftOut: Uint8Array,
): Promise<readonly RejectedSamples[]> {
  const rest = withoutSamples(batch, isLeftOut);
  const { sampleOffsets, tokens } = rest;
  const rows = Uint32Array.from(tokens.keys()).filter(
    (row) => sampleOffsets[row] !== sampleOffsets[row + 1],
  );
  if (rows.length === 0) return [];
  return renumbered(await appender.append(selectRows(rest, rows), limits), rows);
}

/** Keeps all rows, so some may be empty. */
function withoutSamples(batch: WriteBatch, isLeftOut: Uint8Array): WriteBatch {
  const isKept = (_: unknown, sample: number): boolean => isLeftOut[sample] === 0;
  const kept = Uint32Array.from(isLeftOut.keys()).filter(isKept);
  const keptBefore = new Uint32Array(isLeftOut.length + 1);
  isLeftOut.forEach((leftOut, at) => {
    keptBefore[at + 1] = (keptBefore[at] ?? 0) + 1 - leftOut;
  });
  // As bits, so that a stale marker keeps its NaN payload.
  const { buffer, byteOffset, length } = batch.values;
  return {
    ...batch,
    sampleOffsets: batch.sampleOffsets.map((offset) => keptBefore[offset] ?? 0),
    timestampsMs: batch.timestampsMs.filter(isKept),
    values: new Float64Array(new BigInt64Array(buffer, byteOffset, length).filter(isKept).buffer),
    histograms: batch.histograms && histogramsOf(batch.histograms, kept),
    startAgesMs: batch.startAgesMs && startAgesOf(batch.startAgesMs, kept),
  };
}
