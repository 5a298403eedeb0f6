import { OpError } from "../base/errors.ts";
import type { ReplayProgress } from "../tsdb/wal/wal.ts";
import type { Tenant } from "./tenants.ts";

export type IngesterState = "new" | "replaying" | "running" | "stopping" | "stopped" | "failed";

/** One plain snapshot for pages, tests and /ready. */
export interface IngesterStatus {
  readonly state: IngesterState;
  /** While "replaying". */
  readonly replay: ReplayProgress | undefined;
  /** Why the disk refuses writes, while it does. */
  readonly blocked: string | undefined;
  /** Read on demand: thousands of heads take tens of milliseconds. */
  readonly tenants: readonly TenantStatus[];
  tenantsInSlices(): Promise<readonly TenantStatus[]>;
}

export interface TenantStatus {
  readonly tenant: string;
  readonly seriesCount: number;
  /** Since it was opened. */
  readonly storedSamples: number;
  readonly labelPairCount: number;
  readonly memoryBytes: number;
  readonly minTimeMs: number | undefined;
  readonly maxTimeMs: number | undefined;
}

export function statusOf({ name, head, storedSamples }: Tenant): TenantStatus {
  const { countedSeries, ...stats } = head.stats;
  return { tenant: name, storedSamples, ...stats, seriesCount: countedSeries };
}

export function notRunningError(state: IngesterState): OpError {
  if (state === "stopping" || state === "stopped") {
    return new OpError(
      "stopping",
      "the ingester is shutting down; retry, another ingester will handle the request",
    );
  }
  return new OpError("starting", `the ingester is starting (${state}); retry in a moment`);
}
