/** Label names, label values and series: through the cache, within the query timeout. */

import type { Clock } from "../../base/clock.ts";
import type { TimeSlicer } from "../../base/time-slicer.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { QueryDeadline } from "../../query/deadline.ts";
import type { LabelsQuery, ListResult, QueryService, SeriesResult } from "../../query/service.ts";
import { mergeTexts } from "../../storage/merge-answers.ts";
import type { FrontendCache } from "./frontend-cache.ts";
import { LabelsCache, type ListRequest } from "./labels-cache.ts";
import { SeriesCache, type SeriesListRequest } from "./series-cache.ts";

type Lists = Pick<QueryService, "labelNames" | "labelValues" | "series">;

export interface CachedListsDependencies {
  readonly querier: Lists;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly slicer?: TimeSlicer | undefined;
  readonly cache?: FrontendCache | undefined;
}

export class CachedLists implements Lists {
  readonly #timeoutMs: number;
  readonly #deps: CachedListsDependencies;
  readonly #lists: LabelsCache;
  readonly #series: SeriesCache;

  constructor(timeoutMs: number, dependencies: CachedListsDependencies) {
    this.#timeoutMs = timeoutMs;
    this.#deps = dependencies;
    this.#lists = new LabelsCache(dependencies.cache);
    this.#series = new SeriesCache(this.#lists);
  }

  async labelNames(
    tenant: string,
    query: LabelsQuery,
    signal: AbortSignal,
  ): Promise<ListResult<string>> {
    const { querier } = this.#deps;
    return await this.#list(signal, {
      ...{ tenant, query, about: "names" },
      load: (part, signal) => querier.labelNames(tenant, part, signal),
    });
  }

  async labelValues(
    tenant: string,
    name: string,
    query: LabelsQuery,
    signal: AbortSignal,
  ): Promise<ListResult<string>> {
    const { querier } = this.#deps;
    return await this.#list(signal, {
      ...{ tenant, query, about: `values of ${name}` },
      load: (part, signal) => querier.labelValues(tenant, name, part, signal),
    });
  }

  async series(tenant: string, query: LabelsQuery, signal: AbortSignal): Promise<SeriesResult> {
    const { querier, cache } = this.#deps;
    if (cache === undefined) return await querier.series(tenant, query, signal);
    const load: SeriesListRequest["load"] = (part, signal) => querier.series(tenant, part, signal);
    return await this.#withDeadline(tenant, signal, (now, signal) =>
      this.#series.get({ ...now, tenant, query, load }, signal),
    );
  }

  #list(
    signal: AbortSignal,
    request: Omit<ListRequest, "limits" | "nowMs" | "join">,
  ): Promise<ListResult<string>> {
    const join: ListRequest["join"] = (lists, shared) =>
      mergeTexts(lists, { limit: 0, budget: this.#deps.slicer?.budgetFor(request.tenant, shared) });
    return this.#withDeadline(request.tenant, signal, (now, signal) =>
      this.#lists.get({ ...now, ...request, join }, signal),
    );
  }

  async #withDeadline<Result>(
    tenant: string,
    signal: AbortSignal,
    find: (now: Pick<ListRequest, "limits" | "nowMs">, signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const { limits, clock } = this.#deps;
    const deadline = new QueryDeadline(this.#timeoutMs, signal, clock);
    deadline.stage = "query execution";
    try {
      return await find(
        { limits: limits.forTenant(tenant), nowMs: clock.nowMs() },
        deadline.signal,
      );
    } finally {
      deadline.close();
    }
  }
}
