import type {
  LabelStatistics,
  LabelStatisticsRequest,
  UserStats,
} from "../storage/label-statistics.ts";

/** With warnings, the figures are estimates: an ingester did not answer. */
export type WithWarnings<Figures> = Figures & { readonly warnings: readonly string[] };

/** What ingesters know of a tenant, each series counted once. */
export interface TenantStatistics {
  userStats(tenant: string, signal: AbortSignal): Promise<WithWarnings<UserStats>>;
  labelStatistics(
    tenant: string,
    request: LabelStatisticsRequest,
  ): Promise<WithWarnings<LabelStatistics>>;
}
