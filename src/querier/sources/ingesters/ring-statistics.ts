import type { Clock } from "../../../base/clock.ts";
import type { Counted, TenantStatistics } from "../../../query/tenant-statistics.ts";
import type { Member } from "../../../ring/ring-view.ts";
import type { IngesterClient } from "../../../rpc/ingester.ts";
import {
  type LabelStatistics,
  type LabelStatisticsRequest,
  mergeLabelStatistics,
  type UserStats,
} from "../../../storage/label-statistics.ts";
import { askEveryIngester, type IngesterRing } from "./every-ingester.ts";
import { allUserStats } from "./user-stats.ts";

/** Of all ingesters of a ring; rejects as askEveryIngester does. */
export class RingStatistics implements TenantStatistics {
  readonly #ring: IngesterRing;
  readonly #clientFor: (member: Member) => IngesterClient;

  constructor(
    view: IngesterRing["view"],
    clientFor: (member: Member) => IngesterClient,
    clock: Clock,
  ) {
    this.#ring = { view, clock };
    this.#clientFor = clientFor;
  }

  async userStats(tenant: string, signal: AbortSignal): Promise<Counted<UserStats>> {
    const { stats, warnings } = await allUserStats(this.#ring, this.#clientFor, signal);
    const own = stats.find((one) => one.tenant === tenant);
    return { tenant, seriesCount: 0, samplesPerSecond: 0, ...own, warnings };
  }

  async labelStatistics(
    tenant: string,
    request: LabelStatisticsRequest,
  ): Promise<Counted<LabelStatistics>> {
    const { answers, copies, warnings } = await askEveryIngester(
      this.#ring,
      (member, signal) => this.#clientFor(member).labelStatistics(tenant, { ...request, signal }),
      request.signal,
    );
    const pause = (): Promise<void> => {
      request.signal?.throwIfAborted();
      return new Promise((resolve) => void this.#ring.clock.after(0, resolve));
    };
    return { ...(await mergeLabelStatistics(answers, copies(tenant), pause)), warnings };
  }
}
