import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import {
  mergeSelected,
  mergeSeries,
  mergeTexts,
  withEveryLabel,
} from "../../storage/merge-answers.ts";
import type {
  LabelsRequest,
  Queryable,
  SelectRequest,
  SeriesRequest,
} from "../../storage/queryable.ts";

/** Reads all sources concurrently and merges the results. Any failure fails the request. */
class MergedQueryable implements Queryable {
  readonly #sources: readonly Queryable[];

  constructor(sources: readonly Queryable[]) {
    this.#sources = sources;
  }

  async select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    const everyLabel = withEveryLabel(request);
    const sets = await this.#fetch((source) => source.select(tenant, everyLabel));
    return mergeSelected(sets, request);
  }

  async labelNames(tenant: string, request: LabelsRequest): Promise<string[]> {
    return mergeTexts(await this.#fetch((source) => source.labelNames(tenant, request)), request);
  }

  async labelValues(tenant: string, name: string, request: LabelsRequest): Promise<string[]> {
    const lists = await this.#fetch((source) => source.labelValues(tenant, name, request));
    return mergeTexts(lists, request);
  }

  async series(tenant: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    return mergeSeries(await this.#fetch((source) => source.series(tenant, request)), request);
  }

  #fetch<Result>(read: (source: Queryable) => Promise<Result>): Promise<Result[]> {
    return Promise.all(this.#sources.map(read));
  }
}

export function mergedQueryable(sources: readonly Queryable[]): Queryable {
  const [only] = sources;
  return only !== undefined && sources.length === 1 ? only : new MergedQueryable(sources);
}
