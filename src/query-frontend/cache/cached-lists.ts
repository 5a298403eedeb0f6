/** Label names, label values and series: through the cache, within the query timeout. */
import type { Clock } from "../../base/clock.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { QueryDeadline } from "../../query/deadline.ts";
import type { LabelsQuery, Listed, QueryService, SeriesAnswer } from "../../query/service.ts";
import { mergeTexts } from "../../storage/merge-answers.ts";
import type { AnswerCache } from "./frontend-cache.ts";
import { KeptLists, type ListQuestion } from "./labels-cache.ts";
import { KeptSeries, type SeriesQuestion } from "./series-cache.ts";

type Lists = Pick<QueryService, "labelNames" | "labelValues" | "series">;

export interface CachedListsDependencies {
  readonly querier: Lists;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly cache?: AnswerCache | undefined;
}

export class CachedLists implements Lists {
  readonly #timeoutMs: number;
  readonly #deps: CachedListsDependencies;
  readonly #lists: KeptLists;
  readonly #series: KeptSeries;

  constructor(timeoutMs: number, dependencies: CachedListsDependencies) {
    this.#timeoutMs = timeoutMs;
    this.#deps = dependencies;
    this.#lists = new KeptLists(dependencies.cache);
    this.#series = new KeptSeries(this.#lists);
  }

  async labelNames(
    tenant: string,
    query: LabelsQuery,
    client: AbortSignal,
  ): Promise<Listed<string>> {
    const { querier } = this.#deps;
    return await this.#list(client, {
      ...{ tenant, query, about: "names" },
      ask: (part, signal) => querier.labelNames(tenant, part, signal),
    });
  }

  async labelValues(
    tenant: string,
    name: string,
    query: LabelsQuery,
    client: AbortSignal,
  ): Promise<Listed<string>> {
    const { querier } = this.#deps;
    return await this.#list(client, {
      ...{ tenant, query, about: `values of ${name}` },
      ask: (part, signal) => querier.labelValues(tenant, name, part, signal),
    });
  }

  async series(tenant: string, query: LabelsQuery, client: AbortSignal): Promise<SeriesAnswer> {
    const { querier, cache } = this.#deps;
    if (cache === undefined) return await querier.series(tenant, query, client);
    const ask: SeriesQuestion["ask"] = (part, signal) => querier.series(tenant, part, signal);
    return await this.#inTime(tenant, client, (now, signal) =>
      this.#series.get({ ...now, tenant, query, ask }, signal),
    );
  }

  #list(
    client: AbortSignal,
    asked: Omit<ListQuestion, "limits" | "nowMs" | "join">,
  ): Promise<Listed<string>> {
    const join: ListQuestion["join"] = (lists) => mergeTexts(lists, { limit: 0 });
    return this.#inTime(asked.tenant, client, (now, signal) =>
      this.#lists.get({ ...now, ...asked, join }, signal),
    );
  }

  async #inTime<Answer>(
    tenant: string,
    client: AbortSignal,
    find: (now: Pick<ListQuestion, "limits" | "nowMs">, signal: AbortSignal) => Promise<Answer>,
  ): Promise<Answer> {
    const { limits, clock } = this.#deps;
    const deadline = new QueryDeadline(this.#timeoutMs, client, clock);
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
