import type {
  LabelStatistics,
  LabelStatisticsRequest,
  UserStats,
} from "../storage/label-statistics.ts";

/** With warnings the figures are estimates, because an ingester did not respond or series may be missing. */
export type WithWarnings<Figures> = Figures & { readonly warnings: readonly string[] };

/** A tenant's statistics from the ingesters, counting replicas once. */
export interface TenantStatistics {
  /** Figures from before this has changed may show deleted series. */
  deletionsVersion(tenant: string): Promise<string>;
  userStats(tenant: string, signal: AbortSignal): Promise<WithWarnings<UserStats>>;
  labelStatistics(
    tenant: string,
    request: LabelStatisticsRequest,
  ): Promise<WithWarnings<LabelStatistics>>;
}
