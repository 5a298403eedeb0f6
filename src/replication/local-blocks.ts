/**
 * Blocks in the default bucket of an ingester's data directory, when the cluster reads another bucket: those of a single process
 * that has become a member. Queries cannot reach them, so they warn until the operator has moved them (docs/ring.md).
 */

import type { Member } from "../ring/ring-view.ts";
import { LOCAL_BLOCKS_FACT } from "./state.ts";
import { mayHoldTenant, tenantFilter } from "./tenant-filter.ts";

/** So that both filters of an entry fit into one packet. */
const FILTER_BYTES_MAX = 64;

/** The value of LOCAL_BLOCKS_FACT. `untilMs`: no block has later samples. */
export function localBlocksFact(tenants: ReadonlySet<string>, untilMs: number): string | undefined {
  return tenants.size === 0 ? undefined : `${untilMs} ${tenantFilter(tenants, FILTER_BYTES_MAX)}`;
}

/** For a query of the tenant from `minTimeMs` on. */
export function localBlocksWarning(
  members: readonly Member[],
  tenant: string,
  minTimeMs: number,
): string | undefined {
  const ids = members
    .filter(({ instance }) => {
      const [untilMs, filter] = instance.versions[LOCAL_BLOCKS_FACT]?.split(" ") ?? [];
      return minTimeMs <= Number(untilMs) && mayHoldTenant(filter, tenant);
    })
    .map(({ instance }) => instance.id);
  if (ids.length === 0) return undefined;
  return `older samples may be missing: the folder "blocks" in the data directory of ${ids.join(", ")} is not the bucket that all members read; move its blocks there (docs/ring.md, "From one process to a cluster")`;
}
