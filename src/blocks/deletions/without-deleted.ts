import { perform } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import {
  type LabelsRequest,
  type MatchRequest,
  type Queryable,
  type SelectRequest,
  type SeriesRequest,
  UNKNOWN_VIEW,
} from "../../storage/queryable.ts";
import { RESOLUTIONS_MS } from "../../tsdb/block/block-meta.ts";
import { deletionsView } from "../views.ts";
import { cutsThroughWindows, hasSelectedWindows, withoutCuts, withoutLost } from "./cut-series.ts";
import type { KnownDeletions } from "./known-deletions.ts";
import type { SeriesCuts } from "./series-cuts.ts";
import { withNeighbourWindows } from "./time-spans.ts";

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
    const { cuts, version, warning } = await this.#deletions.of(tenant);
    request.reportView?.(deletionsView(tenant, version));
    const set = await this.#select(tenant, request, cuts);
    return warning === undefined ? set : { ...set, warnings: [...(set.warnings ?? []), warning] };
  }

  async #select(
    tenant: string,
    request: SelectRequest,
    all: SeriesCuts,
  ): Promise<EncodedSeriesSet> {
    if (all.areNone) return await this.#source.select(tenant, request);
    // Downsampled data is also read around the request.
    const cuts = all.within(withNeighbourWindows(request, RESOLUTIONS_MS.hour));
    const { labelsWanted, hints, reportView, share } = request;
    const wanted = {
      ...request,
      // What deletions select by has to be there too.
      ...(labelsWanted && { labelsWanted: (reportView ? all : cuts).labelsWith(labelsWanted) }),
      // The newest sample may be a deleted one.
      ...(hints && !all.within(request).areNone && { hints: { ...hints, newestOnly: undefined } }),
    };
    const set = await this.#source.select(tenant, wanted);
    // One cut chunk can change how all of a series is read, so the result depends on whether the query's range includes it.
    if (reportView && (await perform(hasSelectedWindows(set, all), share)))
      reportView(UNKNOWN_VIEW);
    if (cuts.areNone) return set;
    // A window that is cut loses all its samples, so the finest data is read instead.
    if (hints?.resolutionMaxMs && (await perform(cutsThroughWindows(set, cuts), share))) {
      const finest = { ...hints, resolutionMaxMs: 0, isBounded: undefined };
      return await this.#select(tenant, { ...request, hints: finest }, all);
    }
    return await perform(withoutCuts(set, cuts, !hints?.resolutionMaxMs), share);
  }

  async labelNames(tenant: string, request: LabelsRequest): Promise<string[]> {
    await this.#cutsFor(tenant, request);
    return await this.#source.labelNames(tenant, request);
  }

  async labelValues(tenant: string, name: string, request: LabelsRequest): Promise<string[]> {
    await this.#cutsFor(tenant, request);
    return await this.#source.labelValues(tenant, name, request);
  }

  /** Series that were deleted for the whole of the time. */
  async series(tenant: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    const cuts = await this.#cutsFor(tenant, request);
    if (cuts.areNone) return await this.#source.series(tenant, request);
    // The first series may be deleted ones.
    const found = await this.#source.series(tenant, { ...request, limit: 0 });
    return await perform(withoutLost(found, cuts, request), request.share);
  }

  /** Warns if the deletions cannot be read. */
  async #cutsFor(tenant: string, request: MatchRequest): Promise<SeriesCuts> {
    const { cuts, version, warning } = await this.#deletions.of(tenant);
    request.reportView?.(deletionsView(tenant, version));
    if (warning !== undefined) request.warn?.(warning);
    return cuts.within(request);
  }
}
