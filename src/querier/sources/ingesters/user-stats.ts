/** Per-tenant statistics over all ingesters. */
import { maxOf } from "../../../base/arrays.ts";
import type { Member } from "../../../ring/ring-view.ts";
import type { IngesterClient } from "../../../rpc/ingester.ts";
import type { UserStats } from "../../../storage/label-statistics.ts";
import { type IngesterRing, queryAllIngesters } from "./every-ingester.ts";

export interface RingUserStats {
  /** Sorted by tenant. Replicas count once. */
  readonly stats: readonly UserStats[];
  /** If not empty, the figures are estimates. */
  readonly warnings: readonly string[];
}

/** Rejects like queryAllIngesters. */
export async function allUserStats(
  ring: IngesterRing,
  clientFor: (member: Member) => Pick<IngesterClient, "allUserStats">,
  signal?: AbortSignal,
): Promise<RingUserStats> {
  const { results, copies, warnings } = await queryAllIngesters(
    ring,
    (member, either) => clientFor(member).allUserStats(either),
    signal,
  );
  return { stats: summed(results.flat(), copies), warnings };
}

function summed(all: readonly UserStats[], copies: (tenant: string) => number): UserStats[] {
  const byTenant = Map.groupBy(all, ({ tenant }) => tenant);
  const sum = (parts: readonly UserStats[], of: (part: UserStats) => number): number =>
    parts.reduce((total, part) => total + of(part), 0);
  return [...byTenant]
    .map(([tenant, parts]) => ({
      tenant,
      seriesCount: Math.max(
        Math.round(sum(parts, (part) => part.seriesCount) / copies(tenant)),
        maxOf(parts.map((part) => part.seriesCount)),
      ),
      samplesPerSecond: sum(parts, (part) => part.samplesPerSecond) / copies(tenant),
    }))
    .sort((left, right) => (left.tenant < right.tenant ? -1 : 1));
}
