/** How much of each of its limits a tenant uses, for the tenants page. */

import { every, type Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { KnownDeletions } from "../blocks/deletions/known-deletions.ts";
import { localSeriesMax, statisticsRing } from "../cluster/ring-shares.ts";
import type { Distributor } from "../distributor/distributor.ts";
import { METRIC_NAME } from "../model/labels.ts";
import type { Context } from "../process/context.ts";
import { RingStatistics } from "../querier/sources/ingesters/ring-statistics.ts";
import { allUserStats } from "../querier/sources/ingesters/user-stats.ts";
import { valueCounts } from "../storage/label-statistics.ts";
import type { ClusterUsage, LimitUsage, UsageSource } from "../ui/views.ts";
import type { ClusterParts } from "./cluster-sources.ts";

const REQUEST_RATE_PERIOD_MS = 30_000;
/** Each ingester names its largest metrics, so that the sum is right at the top. */
const METRICS_ASKED = 100;

export interface UsageParts extends ClusterParts {
  readonly distributor?: Distributor;
  readonly deletions?: KnownDeletions;
}

export class TenantUsage implements UsageSource {
  readonly #context: Context;
  readonly #parts: UsageParts;
  #requests = new Map<string, { readonly count: number; readonly perSecond: number }>();
  #timer: Timer | undefined;

  constructor(context: Context, parts: UsageParts) {
    this.#context = context;
    this.#parts = parts;
  }

  start(): void {
    const { clock } = this.#context.machine;
    this.#timer = every(clock, REQUEST_RATE_PERIOD_MS, () => this.#measureRequestRates());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  async cluster(): Promise<ClusterUsage> {
    const { rpc, limits, rings } = this.#parts;
    const ring = statisticsRing(rings, limits, this.#context.machine.clock);
    const found = await this.#askIngesters(() => allUserStats(ring, rpc.ingesterFor));
    const isKnown = !(found instanceof OpError);
    const tenants = new Map(isKnown ? found.stats.map((one) => [one.tenant, one]) : []);
    return {
      warnings: isKnown ? found.warnings : [`Usage is unavailable: ${found.message}`],
      tenants: [...tenants.keys()],
      of: (tenant) => {
        const { maxGlobalSeriesPerUser, ingestionRate } = limits.forTenant(tenant);
        const { seriesCount = 0, samplesPerSecond = 0 } = tenants.get(tenant) ?? {};
        return {
          series: { used: isKnown ? seriesCount : undefined, limit: maxGlobalSeriesPerUser },
          samplesPerSecond: {
            used: isKnown ? samplesPerSecond : undefined,
            limit: ingestionRate,
            isZeroStrict: ingestionRate === 0,
          },
        };
      },
    };
  }

  async details(tenant: string): Promise<LimitUsage[]> {
    const { rings, distributor, haTracker } = this.#parts;
    const limits = this.#parts.limits.forTenant(tenant);
    const usage = [await this.#largestMetric(tenant, limits.maxGlobalSeriesPerMetric)];
    const held = (await this.#context.overview.tenants()).find((view) => view.tenant === tenant);
    if (held !== undefined && !this.#parts.cluster.isSingleProcess) {
      usage.push({
        title: "Series in this ingester, against its share",
        setting: "max_global_series_per_user",
        used: held.seriesCount,
        limit: localSeriesMax(limits, rings.ingester, tenant),
      });
    }
    if (distributor !== undefined) {
      usage.push({
        title: "Pushes per second accepted by this distributor, against its share",
        setting: "request_rate",
        used: this.#requests.get(tenant)?.perSecond,
        limit: distributor.requestRateShare(tenant),
      });
    }
    const clusters = haTracker?.status().filter((row) => row.tenant === tenant).length ?? 0;
    if (clusters > 0) {
      usage.push({
        title: "HA clusters",
        setting: "ha_max_clusters",
        used: clusters,
        limit: limits.haMaxClusters,
      });
    }
    return usage;
  }

  async #largestMetric(tenant: string, limit: number): Promise<LimitUsage> {
    const { machine, config } = this.#context;
    const { rpc, limits, rings } = this.#parts;
    const ring = statisticsRing(rings, limits, machine.clock);
    const statistics = new RingStatistics(ring, rpc.ingesterFor, this.#parts.deletions);
    const request = {
      matchers: [],
      names: [METRIC_NAME],
      valuesMax: METRICS_ASKED,
      sizeMaxBytes: 0,
    };
    const found = await this.#askIngesters(() => statistics.labelStatistics(tenant, request));
    const counts =
      found instanceof OpError
        ? undefined
        : found.labels.flatMap((label) => [...valueCounts(label)]);
    const [largest] = (counts ?? [])
      .filter(({ value }) => !config.ingester.ignoreSeriesLimitForMetricNames.includes(value))
      .sort((left, right) => right.seriesCount - left.seriesCount);
    return {
      title: `Series of the largest metric${largest === undefined ? "" : `, ${largest.value}`}`,
      setting: "max_global_series_per_metric",
      used: counts && (largest?.seriesCount ?? 0),
      limit,
    };
  }

  /** The page is needed most when ingesters fail, so their failure is a value. */
  async #askIngesters<Answer>(ask: () => Promise<Answer>): Promise<Answer | OpError> {
    const { cluster, rpc } = this.#parts;
    if (!cluster.isSingleProcess && rpc.address === undefined) {
      return new OpError("starting", "the process is starting");
    }
    return await ask().catch((error: unknown) => {
      if (error instanceof OpError) return error;
      throw error;
    });
  }

  #measureRequestRates(): void {
    const before = this.#requests;
    this.#requests = new Map();
    for (const [tenant, { counts }] of this.#parts.distributor?.status().tenants ?? []) {
      const added = Math.max(0, counts.requestsIn - (before.get(tenant)?.count ?? 0));
      const perSecond = added / (REQUEST_RATE_PERIOD_MS / 1000);
      this.#requests.set(tenant, { count: counts.requestsIn, perSecond });
    }
  }
}
