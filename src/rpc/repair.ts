/** The calls with which an ingester catches up from its peers (docs/internals/ring.md). */
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";

export interface RepairPeer {
  /** The ranges in which the peer may have received samples after `sinceMs`. */
  plan(request: RepairPlanRequest, signal?: AbortSignal): Promise<RepairPlan>;
  /** The next series of a task. A series comes once for the head and once for each block that has it. */
  page(tenant: string, request: RepairPageRequest, signal?: AbortSignal): Promise<RepairPage>;
  /** Only for tenants in the plan's `exemplarTenants`. */
  exemplarPage(
    tenant: string,
    request: ExemplarPageRequest,
    signal?: AbortSignal,
  ): Promise<ExemplarPage>;
}

export interface RepairPlanRequest {
  /** By the peer's clock: at most the `nowMs` of an earlier plan, or 0 for everything. */
  readonly sinceMs: number;
  /** No task spans a multiple of this. */
  readonly rangeMs: number;
}

export interface RepairPlan {
  readonly nowMs: number;
  readonly tasks: readonly RepairTask[];
  /** Tenants with exemplars or metadata. */
  readonly exemplarTenants?: readonly string[] | undefined;
}

/** Times are inclusive on both ends. */
export interface RepairTask {
  readonly tenant: string;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** About how many series its pages will scan. */
  readonly seriesCount: number;
}

export const PAGE_SERIES_MAX = 1024;

export interface RepairPageRequest {
  readonly sinceMs: number;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** Only series whose ring key is in one of these: first key, last key, first key, …, ascending. */
  readonly keyRanges: readonly number[];
  readonly seriesMax: number;
  /** Absent: from the beginning. */
  readonly cursor?: RepairCursor | undefined;
}

export interface RepairCursor {
  /** The ULID of a block. Anything else names the head, which comes first. */
  readonly part: string;
  readonly at: number;
}

export interface RepairPage {
  readonly set: EncodedSeriesSet;
  readonly scannedSeries: number;
  /** A deletion of the tenant at or after this time applies to these samples. */
  readonly createdAtMs: number;
  /** Absent: this was the last page. */
  readonly next?: RepairCursor | undefined;
}

/** Exemplars come first, in order of arrival, then metadata by metric name. */
export interface ExemplarPageRequest {
  /** By the peer's clock: exemplars that arrived later. */
  readonly afterMs: number;
  /** Present: only metadata, of metrics that sort after this name. */
  readonly afterMetric?: string | undefined;
}

export interface ExemplarPage {
  /** A deletion of the tenant at or after this time applies to these records. */
  readonly createdAtMs: number;
  readonly records: readonly ExemplarRecord[];
  /** Absent: this was the last page. */
  readonly next?: ExemplarPageRequest | undefined;
}

/** A batch (wire/exemplar-metadata-batch.ts) of items that last arrived at the same time. */
export interface ExemplarRecord {
  readonly type: number;
  readonly timeMs: number;
  readonly batch: Uint8Array;
}
