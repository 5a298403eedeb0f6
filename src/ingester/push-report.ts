/** Turns what the head reports of a push into WAL records, metrics and the answer. */
import type { AppendReport, Refusal } from "../kernel/host/head-kernel.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import type { HeadReport } from "../tsdb/head/head.ts";
import type { Wal } from "../tsdb/wal/wal.ts";
import type { IngesterMetrics } from "./metrics.ts";
import type { PushRows } from "./push-rows.ts";
import { RECORD } from "./record-types.ts";
import type { Tenant } from "./tenants.ts";

/** Entries go first: they define what the rows refer to. */
export function logReport(wal: Wal, tenant: string, report: HeadReport): Promise<unknown> {
  const writes: Promise<void>[] = [];
  const { senderTime } = report;
  if (senderTime?.isBeforeRows === true)
    writes.push(wal.append(tenant, RECORD.entries, senderTime.entries));
  if (report.entries.length > 0) writes.push(wal.append(tenant, RECORD.entries, report.entries));
  if (report.rows.length > 0 || report.duplicateSamples > 0 || report.unchecked !== undefined) {
    writes.push(wal.append(tenant, RECORD.rows, report.rows));
  }
  if (senderTime?.isBeforeRows === false)
    writes.push(wal.append(tenant, RECORD.entries, senderTime.entries));
  return writes.length === 1 ? (writes[0] as Promise<void>) : Promise.all(writes);
}

/** Returns the number of samples that count as stored. */
export function countAppend(
  metrics: IngesterMetrics,
  tenant: Tenant,
  report: AppendReport,
  { isClaim }: PushRows,
): number {
  const user = tenant.name;
  const { acceptedSamples, duplicateSamples, createdSeries, outOfOrderSamples } = report;
  if (createdSeries > 0) metrics.seriesCreated.inc({ user }, createdSeries);
  // A start sample belongs to its value, which is counted.
  if (isClaim) return 0;
  if (outOfOrderSamples > 0) metrics.outOfOrderSamples.inc({ user }, outOfOrderSamples);
  return countSamples(metrics, tenant, acceptedSamples + duplicateSamples, report.refused);
}

/** Returns `samples`. */
export function countSamples(
  metrics: IngesterMetrics,
  tenant: Tenant,
  samples: number,
  refused: readonly Refusal[],
): number {
  const user = tenant.name;
  tenant.rate.add(samples);
  tenant.storedSamples += samples;
  metrics.ingestedSamples.inc({ user }, samples);
  for (const { count } of refused) metrics.ingestedSamplesFailures.inc({ user }, count);
  return samples;
}

export function rejectedOf(refusal: Refusal, limits: Limits): RejectedSamples {
  switch (refusal.reason) {
    case "sample-timestamp-too-old":
      return { ...refusal, limit: limits.outOfOrderTimeWindowMs };
    case "max-series-per-metric":
      return { ...refusal, limit: limits.maxGlobalSeriesPerMetric };
    case "max-series-per-user":
      return { ...refusal, limit: limits.maxGlobalSeriesPerUser };
    default:
      return refusal;
  }
}

/** An answer has one entry for each reason. */
export function withGaps(rejected: readonly RejectedSamples[], gaps: Refusal): RejectedSamples[] {
  const same = rejected.find(({ reason }) => reason === gaps.reason);
  if (same === undefined) return [...rejected, gaps];
  const histograms = (same.histograms ?? 0) + (gaps.histograms ?? 0);
  const both = { ...same, count: same.count + gaps.count, ...(histograms > 0 && { histograms }) };
  return rejected.map((one) => (one === same ? both : one));
}
