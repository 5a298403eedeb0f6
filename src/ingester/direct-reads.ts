import type { DirectSource } from "../storage/direct-source.ts";
import { directSource } from "../tsdb/head/direct-head.ts";
import type { IngesterMetrics } from "./metrics.ts";
import type { Tenant } from "./tenants.ts";

export type { DirectSource };

/** Gives the tenant's head, unless a block on this machine has samples from `minTimeMs` on. */
export function directFrom(
  tenant: Tenant | undefined,
  minTimeMs: number,
  metrics: IngesterMetrics,
): DirectSource | undefined {
  if (tenant === undefined) return undefined;
  const hasBlocks = tenant.blocks.overlaps({ minTimeMs, maxTimeMs: Infinity }, () => true);
  return hasBlocks ? undefined : directSource(tenant.head, metrics);
}
