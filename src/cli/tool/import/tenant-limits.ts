/** What the tenant's limits mean for an import. */

import * as z from "zod";
import { minOf } from "../../../base/arrays.ts";
import { formatDuration, parseDurationMs } from "../../../base/duration.ts";
import { secondText } from "../../../base/time-text.ts";
import { longestRetentionMs } from "../../../model/retention.ts";
import { harmless } from "../table.ts";
import type { ExternalLabels } from "./external-labels.ts";

const duration = z.string().transform(parseDurationMs).pipe(z.number());

export const TENANT_LIMITS = z.object({
  compactor_blocks_retention_period: duration,
  compactor_retention_raw: duration,
  compactor_retention_5m: duration,
  compactor_retention_1h: duration,
  compactor_downsampling_enabled: z.boolean(),
  compactor_series_retention: z.array(z.object({ selector: z.string(), period: duration })),
  compactor_block_upload_validation_enabled: z.boolean(),
  max_query_lookback: duration.default(0),
  accept_ha_samples: z.boolean(),
  ha_tracker_disabled: z.boolean().default(false),
  ha_cluster_label: z.string(),
  ha_replica_label: z.string(),
  metric_relabeling_enabled: z.boolean(),
  metric_relabel_configs: z.array(z.unknown()),
  drop_labels: z.union([z.string(), z.array(z.string())]),
});

export type TenantLimits = z.infer<typeof TENANT_LIMITS>;

/** The server refuses blocks that end before this time. */
export function expiryMs(limits: TenantLimits, nowMs: number): number {
  const periodMs = longestRetentionMs({
    compactorBlocksRetentionPeriodMs: limits.compactor_blocks_retention_period,
    compactorRetentionRawMs: limits.compactor_retention_raw,
    compactorRetention5mMs: limits.compactor_retention_5m,
    compactorRetention1hMs: limits.compactor_retention_1h,
    compactorDownsamplingEnabled: limits.compactor_downsampling_enabled,
    compactorSeriesRetention: limits.compactor_series_retention.map(({ selector, period }) => ({
      selector,
      periodMs: period,
    })),
  });
  return nowMs - periodMs;
}

/** Before this time a query may return means in place of samples. */
export function exactSinceMs(limits: TenantLimits, nowMs: number): number {
  const { compactor_retention_raw: rawMs, compactor_retention_5m: copiesMs } = limits;
  const hasCopies = limits.compactor_downsampling_enabled;
  return nowMs - Math.max(rawMs || Infinity, hasCopies ? copiesMs || Infinity : 0);
}

/** Retention may have removed, or a limit may hide, a sample before this time. */
export function queryableSinceMs(limits: TenantLimits, nowMs: number): number {
  const periodsMs = [
    nowMs - exactSinceMs(limits, nowMs),
    limits.compactor_blocks_retention_period,
    limits.max_query_lookback,
    ...limits.compactor_series_retention.map(({ period }) => period),
  ];
  return nowMs - minOf(periodsMs.map((periodMs) => periodMs || Infinity));
}

/** For a source whose oldest sample is at `oldestMs`. */
export function limitWarnings(limits: TenantLimits, oldestMs: number, nowMs: number): string[] {
  const warnings: string[] = [];
  const warnOf = (periodMs: number, what: string, setting: string): void => {
    if (periodMs === 0 || oldestMs >= nowMs - periodMs) return;
    warnings.push(
      `retention deletes ${what} from ${secondText(oldestMs)} to ${secondText(nowMs - periodMs)}, because ${setting} is ${formatDuration(periodMs)}. To keep them, raise it and import again`,
    );
  };
  const { compactor_retention_raw: rawMs, compactor_blocks_retention_period: allMs } = limits;
  if (rawMs > 0) warnOf(rawMs, "the raw samples", "-compactor.retention-raw");
  else warnOf(allMs, "the samples", "-compactor.blocks-retention-period");
  for (const { selector, period } of limits.compactor_series_retention) {
    warnOf(period, `the samples of ${harmless(selector)}`, "their compactor_series_retention");
  }
  const relabels = limits.metric_relabel_configs.length + limits.drop_labels.length > 0;
  if (limits.metric_relabeling_enabled && relabels) {
    warnings.push(
      "the tenant's metric_relabel_configs and drop_labels apply to pushes only: series that they change will not join their history",
    );
  }
  return warnings;
}

export interface PairLabels {
  readonly cluster: string;
  readonly replica: string;
}

/** The names of the labels of an HA pair, if the server removes the replica's from pushes. */
export function pairLabels(limits: TenantLimits): PairLabels | undefined {
  if (!limits.accept_ha_samples || limits.ha_tracker_disabled) return undefined;
  return { cluster: limits.ha_cluster_label, replica: limits.ha_replica_label };
}

/** The external label that the server removes from the pushes of an HA pair, if it is among these. */
export function replicaLabel(limits: TenantLimits, labels: ExternalLabels): string | undefined {
  const pair = pairLabels(limits);
  return pair && labels.has(pair.cluster) && labels.has(pair.replica) ? pair.replica : undefined;
}
