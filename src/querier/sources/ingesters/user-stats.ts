/** What the tenants have over all ingesters of a ring. */
import type { Member } from "../../../ring/ring-view.ts";
import type { IngesterClient } from "../../../rpc/ingester.ts";
import type { UserStats } from "../../../storage/label-statistics.ts";
import { type IngesterRing, queryAllIngesters } from "./every-ingester.ts";

export interface RingUserStats {
  /** By tenant's name. Each series and each sample counts once, however many copies there are. */
  readonly stats: readonly UserStats[];
  /** By which the sums over the ingesters were divided: the replication factor, or the ingesters if there are fewer. */
  readonly copies: number;
  /** Not empty: the figures are estimates. */
  readonly warnings: readonly string[];
}

/** Rejects as askEveryIngester does. */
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
  return { stats: summed(results.flat(), copies), copies: Math.round(copies()), warnings };
}

function summed(all: readonly UserStats[], copies: (tenant: string) => number): UserStats[] {
  const byTenant = Map.groupBy(all, ({ tenant }) => tenant);
  const sum = (parts: readonly UserStats[], of: (part: UserStats) => number): number =>
    parts.reduce((total, part) => total + of(part), 0);
  return [...byTenant]
    .map(([tenant, parts]) => ({
      tenant,
      seriesCount: Math.round(sum(parts, (part) => part.seriesCount) / copies(tenant)),
      samplesPerSecond: sum(parts, (part) => part.samplesPerSecond) / copies(tenant),
    }))
    .sort((left, right) => (left.tenant < right.tenant ? -1 : 1));
}
