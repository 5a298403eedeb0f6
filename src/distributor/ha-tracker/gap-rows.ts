/** A row that a quorum finds wholly in a gap after an HA failover overlaps nothing, so it is stored like any late one. */
import { gapRejection } from "../../rpc/gap-rejection.ts";
import type { RejectedSamples, RowGap, SeriesBatch } from "../../rpc/ingester.ts";

export interface GapRows {
  /** Ascending. */
  readonly rows: Uint32Array;
  /** The rejections without those rows. */
  readonly left: readonly RejectedSamples[];
}

export function gapRows(
  rejected: readonly RejectedSamples[],
  { sampleOffsets }: SeriesBatch,
): GapRows {
  // Beside another rejection, the rows are those that a single ingester reported.
  const gaps = rejected.length === 1 ? rejected[0]?.rows : undefined;
  const extentOf = ([row, count]: RowGap): string =>
    count === (sampleOffsets[row + 1] ?? 0) - (sampleOffsets[row] ?? 0) ? "whole" : "partial";
  const { whole = [], partial } = Object.groupBy(gaps ?? [], extentOf);
  const left = gaps === undefined ? rejected : partial ? [gapRejection(partial)] : [];
  return { rows: Uint32Array.from(whole, ([row]) => row).sort(), left };
}
