/** The type of a tenant's limits, derived from their declarations in limits/. */
import type { Values } from "../base/options/option.ts";
import type { OTLP_LIMITS } from "./limits/otlp-limits.ts";
import type { queryLimits } from "./limits/query-limits.ts";
import type { rulerLimits } from "./limits/ruler-limits.ts";
import type { seriesLimits } from "./limits/series-limits.ts";
import type { storageLimits } from "./limits/storage-limits.ts";
import type { writeLimits } from "./limits/write-limits.ts";

export type { BlockedQuery } from "./limits/blocked-queries.ts";
export type { MetricRelabelConfig } from "./limits/relabel-configs.ts";
export type { AlertmanagerOverrides } from "./limits/ruler-limits.ts";
export type { SeriesRetention } from "./limits/storage-limits.ts";

/**
 * What one tenant may do. The names are Mimir's (`ingestionRate` is `ingestion_rate` in YAML), with the unit last.
 * Read them through `LimitsSource` on every use: overrides change while the process runs.
 */
export interface Limits
  extends Values<typeof writeLimits>,
    Values<typeof seriesLimits>,
    QueryLimits,
    Values<typeof rulerLimits>,
    Values<ReturnType<typeof storageLimits>> {}

export type OtlpLimits = Values<typeof OTLP_LIMITS>;
export type QueryLimits = Values<typeof queryLimits>;

export interface LimitsSource {
  forTenant(tenant: string): Limits;
  /** Grows whenever any tenant's limits may have changed: caches of validation results compare it. */
  readonly version: number;
  /** Why the limits may not be the intended ones. Nothing expires while this is set. */
  readonly pauseReason?: string | undefined;
}
