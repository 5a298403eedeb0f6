import * as Report from "../layout/head-report.ts";
import type { HeadExports } from "./head-exports.ts";

/** One per sample, if the frame was a joined one (assembly/head/refusal-list.ts). */
export function listedRefusals<Reason>(
  kernel: HeadExports,
  view: DataView,
  reasons: readonly Reason[],
): { reason: Reason; count: number; seriesIndex: number; timestampMs: number }[] | undefined {
  const length = kernel.refusalListLength() / Report.REFUSAL_BYTES;
  if (length === 0) return undefined;
  const start = kernel.refusalListAddress() >>> 0;
  return Array.from({ length }, (_, index) => ({
    reason: reasons[view.getUint32(start + Report.REFUSAL_BYTES * index, true)] as Reason,
    count: 1,
    seriesIndex: view.getUint32(start + Report.REFUSAL_BYTES * index + Report.REFUSAL_SERIES, true),
    timestampMs: Number(
      view.getBigInt64(start + Report.REFUSAL_BYTES * index + Report.REFUSAL_TIME, true),
    ),
  }));
}
