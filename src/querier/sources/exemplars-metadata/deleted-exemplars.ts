import { LRUCache } from "lru-cache";
import type { Clock } from "../../../base/clock.ts";
import { overlaps, type TimeRange } from "../../../base/time-range.ts";
import { SeriesSelector } from "../../../blocks/deletions/deleted-intervals.ts";
import { readDeletionHistory } from "../../../blocks/deletions/deletions-store.ts";
import type { KnownDeletions } from "../../../blocks/deletions/known-deletions.ts";
import { type Labels } from "../../../model/labels.ts";
import type { Bucket } from "../../../objstore/bucket.ts";

/** The times that were deleted of a series. */
export type DeletedSpans = (series: Labels) => readonly TimeRange[];

interface History {
  readonly version: string;
  readonly readAtMs: number;
  readonly cuts: readonly (TimeRange & { readonly selector: SeriesSelector })[];
}

const TENANTS_MAX = 1000;
/** A new request is noticed earlier, by `version`. */
const HISTORY_TTL_MS = 60_000;

export interface DeletedExemplarsDependencies {
  readonly deletions: Pick<KnownDeletions, "of">;
  readonly bucket: Bucket;
  readonly clock: Clock;
}

/** Nothing rewrites exemplars, so finished series deletions have to hide them too. */
export class DeletedExemplars {
  readonly #deps: DeletedExemplarsDependencies;
  readonly #histories = new LRUCache<string, History>({ max: TENANTS_MAX });

  constructor(deps: DeletedExemplarsDependencies) {
    this.#deps = deps;
  }

  /** Rejects if the tenant has deletions that cannot be read, and warns if it may have some. */
  async of(tenant: string, range: TimeRange, warn: (text: string) => void): Promise<DeletedSpans> {
    const { version, warning } = await this.#deps.deletions.of(tenant);
    if (warning !== undefined) warn(warning);
    const cuts = (await this.#cutsOf(tenant, version)).filter((cut) => overlaps(cut, range));
    return (series) => cuts.filter(({ selector }) => selector.selectsLabels(series));
  }

  async #cutsOf(tenant: string, version: string): Promise<History["cuts"]> {
    const { bucket, clock } = this.#deps;
    if (version === "") return [];
    const readAtMs = clock.monotonicMs();
    const known = this.#histories.get(tenant);
    if (known?.version === version && readAtMs < known.readAtMs + HISTORY_TTL_MS) {
      return known.cuts;
    }
    const cuts = (await readDeletionHistory(bucket, tenant)).flatMap(
      ({ selectors, minTimeMs, maxTimeMs }) =>
        selectors.map((text) => ({ minTimeMs, maxTimeMs, selector: new SeriesSelector(text) })),
    );
    this.#histories.set(tenant, { version, readAtMs, cuts });
    return cuts;
  }
}
