import type { RejectedSamples, RowGap } from "./ingester.ts";

/** For samples in gaps after an HA failover. `rows` is not empty. */
export function gapRejection(
  rows: readonly RowGap[],
): RejectedSamples & { reason: "sample-out-of-order" } {
  const [seriesIndex = 0, , , timestampMs = 0] = rows[0] ?? [];
  const count = rows.reduce((sum, [, own]) => sum + own, 0);
  const histograms = rows.reduce((sum, [, , own]) => sum + own, 0);
  const first = { seriesIndex, timestampMs };
  return {
    reason: "sample-out-of-order",
    count,
    ...first,
    rows,
    ...(histograms > 0 && { histograms }),
  };
}
