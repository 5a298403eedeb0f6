import { perform } from "../../../base/work.ts";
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

/** Statistics over all ingesters; rejects like queryAllIngesters. */
export class RingStatistics implements TenantStatistics {
  readonly #ring: IngesterRing;
  readonly #clientFor: (member: Member) => IngesterClient;
  readonly #deletionWarnings: (tenant: string) => readonly string[];

  constructor(
    ring: IngesterRing,
    clientFor: (member: Member) => IngesterClient,
    deletionWarnings: (tenant: string) => readonly string[] = () => [],
  ) {
    this.#deletionWarnings = deletionWarnings;
    this.#ring = ring;
    this.#clientFor = clientFor;
  }

  async userStats(tenant: string, signal: AbortSignal): Promise<WithWarnings<UserStats>> {
    const { stats, warnings } = await allUserStats(this.#ring, this.#clientFor, signal);
    const own = stats.find((one) => one.tenant === tenant);
    return {
      tenant,
      seriesCount: 0,
      samplesPerSecond: 0,
      ...own,
      warnings: [...warnings, ...this.#deletionWarnings(tenant)],
    };
  }

  async labelStatistics(
    tenant: string,
    request: LabelStatisticsRequest,
  ): Promise<WithWarnings<LabelStatistics>> {
    const { results, copies, warnings } = await queryAllIngesters(
      this.#ring,
      (member, signal) => this.#clientFor(member).labelStatistics(tenant, { ...request, signal }),
      request.signal,
    );
    const merged = await perform(mergeLabelStatistics(results, copies(tenant)), request.share);
    return { ...merged, warnings: [...warnings, ...this.#deletionWarnings(tenant)] };
  }
}
