/** A tenant's counters of what came in and what was not stored, with Mimir's reasons. */
import type { RejectCode } from "../kernel/host/intake-layout.ts";
import type { RejectedSamples, RejectReason } from "../rpc/ingester.ts";
import type { ExemplarMetadataOutcome } from "./exemplars-metadata/sink.ts";
import { addTo, type TenantCounts } from "./metrics.ts";
import type { IntakeReport } from "./push-result.ts";

const INGESTER_REASONS: Readonly<Record<RejectReason, string>> = {
  "sample-out-of-order": "sample-out-of-order",
  "sample-timestamp-too-old": "sample-timestamp-too-old",
  "sample-duplicate-timestamp": "new-value-for-timestamp",
  "sample-in-deleted-range": "sample-in-deleted-range",
  "series-merged": "series-merged",
  "max-series-per-user": "per_user_series_limit",
  "max-series-per-metric": "per_metric_series_limit",
  "ingester-max-series": "ingester_max_series",
  "memory-full": "ingester_memory_full",
};

function reasonOf(code: RejectCode): string {
  if (code.includes("not-reducible")) return "max_native_histogram_buckets";
  return code.startsWith("native-histogram-")
    ? "invalid-native-histogram"
    : code.replaceAll("-", "_");
}

/** What came in, and what fell out in the kernel. */
export function countIntake(counts: TenantCounts, report: IntakeReport): void {
  const { samples, exemplars, histograms, metadata, ignoredHistograms } = report.counts;
  counts.samplesIn += samples + histograms;
  counts.exemplarsIn += exemplars;
  counts.metadataIn += metadata;
  counts.relabelDroppedSamples += report.counts.droppedSamples;
  counts.reducedHistograms += report.counts.reducedHistograms;
  if (ignoredHistograms > 0) {
    addTo(counts.discardedSamples, reasonOf("native-histograms-disabled"), ignoredHistograms);
  }
  for (const { code, samples: count } of report.rejections) {
    addTo(counts.discardedSamples, reasonOf(code), count);
  }
  if (report.latestTimeMs !== undefined) {
    counts.latestSampleSeconds = Math.max(counts.latestSampleSeconds, report.latestTimeMs / 1000);
  }
}

export function countRejected(counts: TenantCounts, rejected: readonly RejectedSamples[]): void {
  for (const { reason, count } of rejected) {
    addTo(counts.discardedSamples, INGESTER_REASONS[reason], count);
  }
}

export function countExemplarsAndMetadata(
  counts: TenantCounts,
  outcome: ExemplarMetadataOutcome,
): void {
  const { exemplarsWritten, metadataWritten, discarded } = outcome;
  counts.exemplarsReceived += exemplarsWritten;
  counts.metadataReceived += metadataWritten;
  for (const { kind, reason, count } of discarded) {
    addTo(
      kind === "exemplars" ? counts.discardedExemplars : counts.discardedMetadata,
      reason,
      count,
    );
  }
}
