/** What the configuration of a tenant means for its blocks. */
import type { SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import type { Limits } from "../model/limits.ts";
import { RESOLUTIONS_MS } from "../tsdb/block/block-meta.ts";
import type { CompactorOptions } from "./options.ts";
import type { Retention } from "./plan/expiry.ts";
import type { PlanOptions } from "./plan/tenant-plan.ts";

export function planOptionsOf(
  limits: Limits,
  { blockRangesMs, firstLevelWaitMs, jobBlocksMax }: CompactorOptions,
  deletions: readonly SeriesDeletion[],
): PlanOptions {
  return {
    rangesMs: blockRangesMs,
    firstLevelWaitMs,
    jobBlocksMax,
    shardCount: limits.compactorSplitAndMergeShards,
    splitGroups: limits.compactorSplitGroups,
    retention: retentionOf(limits),
    deletions,
  };
}

function retentionOf(limits: Limits): Retention {
  return {
    periodMs: limits.compactorBlocksRetentionPeriodMs,
    rules: limits.compactorSeriesRetention,
    byResolution: new Map([
      [RESOLUTIONS_MS.raw, limits.compactorRetentionRawMs],
      [RESOLUTIONS_MS.fiveMinutes, limits.compactorRetention5mMs],
      [RESOLUTIONS_MS.hour, limits.compactorRetention1hMs],
    ]),
    isDownsampled: limits.compactorDownsamplingEnabled,
  };
}
