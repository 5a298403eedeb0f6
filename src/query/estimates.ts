/**
 * Estimates a query's series and chunks from the ingesters' index, without reading samples. Series
 * that ingesters no longer have are not counted.
 */

import { minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { BucketIndex } from "../blocks/bucket-index.ts";
import type { LabelPolicy } from "../model/label-policy.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import type { LabelStatistics } from "../storage/label-statistics.ts";
import { QueryDeadline } from "./deadline.ts";
import type { TenantStatistics } from "./tenant-statistics.ts";
import { isFederated } from "./tenants.ts";

export interface ReadEstimate {
  readonly series: number;
  readonly chunks: number;
}

export interface QueryEstimatesDependencies {
  readonly statistics: TenantStatistics;
  /** Bucket indexes, for the time of the oldest sample. */
  readonly indexes: { getSoon(tenant: string): Promise<BucketIndex | undefined> };
  readonly clock: Clock;
}

const TIMEOUT_MS = 1000;

/** Samples in a full chunk. */
const CHUNK_SAMPLES = 120;

export class QueryEstimates {
  readonly #deps: QueryEstimatesDependencies;

  constructor(dependencies: QueryEstimatesDependencies) {
    this.#deps = dependencies;
  }

  /** One per selector. Undefined if statistics are unavailable or the query is federated. */
  async of(
    tenant: string,
    selectors: readonly SelectorPlan[],
    signal: AbortSignal,
    policy: LabelPolicy | undefined,
  ): Promise<readonly ReadEstimate[] | undefined> {
    if (isFederated(tenant)) return undefined;
    const deadline = new QueryDeadline(TIMEOUT_MS, signal, this.#deps.clock);
    try {
      const beginning = this.#deps.indexes.getSoon(tenant).then(beginningOf);
      const all = selectors.map(async (selector) => {
        const statistics = await this.#statisticsOf(tenant, selector, deadline.signal, policy);
        return estimateOf(selector, statistics, await beginning);
      });
      return await deadline.race(Promise.all(all));
    } catch (error) {
      if (signal.aborted || !(error instanceof OpError)) throw error;
      return undefined;
    } finally {
      deadline.close();
    }
  }

  #statisticsOf(
    tenant: string,
    { matchers }: SelectorPlan,
    signal: AbortSignal,
    policy: LabelPolicy | undefined,
  ): Promise<LabelStatistics> {
    const names = ["__name__"];
    return this.#deps.statistics.labelStatistics(tenant, {
      matchers,
      policy,
      names,
      valuesMax: 1,
      sizeMaxBytes: 0,
      signal,
    });
  }
}

function beginningOf(index: BucketIndex | undefined): number {
  return minOf((index?.blocks ?? []).map(({ minTimeMs }) => minTimeMs));
}

export function estimateOf(
  { minTimeMs, maxTimeMs, hints }: Pick<SelectorPlan, "minTimeMs" | "maxTimeMs" | "hints">,
  { seriesCount, chunkCount, labels, ...head }: LabelStatistics,
  beginsAtMs: number,
): ReadEstimate {
  const series = labels[0]?.seriesCount ?? 0;
  if (series === 0 || head.minTimeMs === null || head.maxTimeMs === null) {
    return { series, chunks: 0 };
  }
  const chunkMs = ((head.maxTimeMs - head.minTimeMs) * seriesCount) / chunkCount;
  const fromMs = Math.max(minTimeMs, Math.min(beginsAtMs, head.minTimeMs));
  const lengthMs = Math.min(maxTimeMs, head.maxTimeMs) - fromMs;
  if (lengthMs < 0) return { series, chunks: 0 };
  const longestMs = Math.max(chunkMs, hints.resolutionMaxMs * CHUNK_SAMPLES, 1);
  return { series, chunks: Math.ceil(series * (1 + lengthMs / longestMs)) };
}
