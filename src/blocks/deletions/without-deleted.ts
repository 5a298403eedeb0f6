import { perform } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type {
  LabelsRequest,
  Queryable,
  SelectRequest,
  SeriesRequest,
} from "../../storage/queryable.ts";
import { withoutCuts, withoutLost } from "./cut-series.ts";
import type { KnownDeletions } from "./known-deletions.ts";

/**
 * A source of series without what its tenants have deleted. Names and values of labels may still be those of deleted series until their blocks are
 * written again, as in Prometheus.
 */
export class WithoutDeleted implements Queryable {
  readonly #source: Queryable;
  readonly #deletions: KnownDeletions;

  constructor(source: Queryable, deletions: KnownDeletions) {
    this.#source = source;
    this.#deletions = deletions;
  }

  async select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    const cuts = (await this.#deletions.of(tenant)).within(request);
    if (cuts.areNone) return this.#source.select(tenant, request);
    const { labelsWanted, ...everyLabel } = request;
    // What deletions select by has to be there too.
    const wanted =
      labelsWanted === undefined
        ? everyLabel
        : { ...request, labelsWanted: cuts.labelsWith(labelsWanted) };
    return await perform(
      withoutCuts(await this.#source.select(tenant, wanted), cuts),
      request.share,
    );
  }

  labelNames(tenant: string, request: LabelsRequest): Promise<string[]> {
    return this.#source.labelNames(tenant, request);
  }

  labelValues(tenant: string, name: string, request: LabelsRequest): Promise<string[]> {
    return this.#source.labelValues(tenant, name, request);
  }

  /** Series that were deleted for the whole of the time. */
  async series(tenant: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    const cuts = (await this.#deletions.of(tenant)).within(request);
    if (cuts.areNone) return await this.#source.series(tenant, request);
    // The first series may be deleted ones.
    const found = await this.#source.series(tenant, { ...request, limit: 0 });
    return await perform(withoutLost(found, cuts, request), request.share);
  }
}
