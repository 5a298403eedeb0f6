import { perform } from "../../../base/work.ts";
import type { KnownDeletions } from "../../../blocks/deletions/known-deletions.ts";
import type { TenantStatistics, WithWarnings } from "../../../query/tenant-statistics.ts";
import type { Member } from "../../../ring/ring-view.ts";
import type { IngesterClient } from "../../../rpc/ingester.ts";
import {
  type LabelStatistics,
  type LabelStatisticsRequest,
  mergeLabelStatistics,
  type UserStats,
} from "../../../storage/label-statistics.ts";
import { type IngesterRing, queryAllIngesters } from "./every-ingester.ts";
import { allUserStats } from "./user-stats.ts";

type Deletions = Pick<KnownDeletions, "of" | "isHidden" | "versionOf" | "tenantWarnings">;

/** Statistics over all ingesters; rejects like queryAllIngesters. */
export class RingStatistics implements TenantStatistics {
  readonly #ring: IngesterRing;
  readonly #clientFor: (member: Member) => IngesterClient;
  readonly #deletions: Deletions | undefined;

  constructor(
    ring: IngesterRing,
    clientFor: (member: Member) => IngesterClient,
    deletions?: Deletions,
  ) {
    this.#deletions = deletions;
    this.#ring = ring;
    this.#clientFor = clientFor;
  }

  async deletionsVersion(tenant: string): Promise<string> {
    return (await this.#deletions?.versionOf(tenant)) ?? "";
  }

  async userStats(tenant: string, signal: AbortSignal): Promise<WithWarnings<UserStats>> {
    const { stats, warnings } = await allUserStats(this.#ring, this.#clientFor, signal);
    const isHidden = await this.#deletions?.isHidden(tenant);
    const own = isHidden ? undefined : stats.find((one) => one.tenant === tenant);
    return {
      tenant,
      seriesCount: 0,
      samplesPerSecond: 0,
      ...own,
      warnings: [...warnings, ...(this.#deletions?.tenantWarnings(tenant) ?? [])],
    };
  }

  async labelStatistics(
    tenant: string,
    request: LabelStatisticsRequest,
  ): Promise<WithWarnings<LabelStatistics>> {
    const { cuts, warning } = (await this.#deletions?.of(tenant)) ?? {};
    const deleted = cuts?.areNone === false ? cuts.selections : undefined;
    const { results, copies, warnings } = await queryAllIngesters(
      this.#ring,
      async (member, signal) => {
        const own = { ...request, deleted, signal };
        return await this.#clientFor(member).labelStatistics(tenant, own);
      },
      request.signal,
    );
    const merged = await perform(mergeLabelStatistics(results, copies(tenant)), request.budget);
    return { ...merged, warnings: warnings.concat(warning ?? []) };
  }
}
