import { LRUCache } from "lru-cache";
import type { Clock } from "../../../base/clock.ts";
import { OpError } from "../../../base/errors.ts";
import { overlaps, type TimeRange } from "../../../base/time-range.ts";
import { SeriesSelector } from "../../../blocks/deletions/deleted-intervals.ts";
import { readDeletionHistory } from "../../../blocks/deletions/deletions-store.ts";
import type { KnownDeletions } from "../../../blocks/deletions/known-deletions.ts";
import {
  areWithinSelectorLimits,
  SELECTOR_LIMITS_TEXT,
} from "../../../blocks/deletions/selector-limits.ts";
import type { SeriesDeletion } from "../../../blocks/deletions/series-deletions.ts";
import { type Labels } from "../../../model/labels.ts";
import type { Bucket } from "../../../objstore/bucket.ts";

/** The times that were deleted of a series. */
export type DeletedSpans = (series: Labels) => readonly TimeRange[];

interface History {
  readonly version: string;
  readonly readAtMs: number;
  readonly deletions: readonly SeriesDeletion[];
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
    const history = await this.#historyOf(tenant, version);
    const deletions = history.filter((one) => overlaps(one, range));
    // Finished ones add up beyond the limits of those that are pending.
    if (!areWithinSelectorLimits(deletions)) {
      const text = `the selectors of the series deletions in this time range exceed ${SELECTOR_LIMITS_TEXT}: ask for exemplars from a later start`;
      throw new OpError("execution", text);
    }
    const cuts = deletions.flatMap(({ selectors, minTimeMs, maxTimeMs }) =>
      selectors.map((text) => ({ minTimeMs, maxTimeMs, selector: new SeriesSelector(text) })),
    );
    return (series) => cuts.filter(({ selector }) => selector.selectsLabels(series));
  }

  async #historyOf(tenant: string, version: string): Promise<readonly SeriesDeletion[]> {
    const { bucket, clock } = this.#deps;
    if (version === "") return [];
    const readAtMs = clock.monotonicMs();
    const known = this.#histories.get(tenant);
    if (known?.version === version && readAtMs < known.readAtMs + HISTORY_TTL_MS) {
      return known.deletions;
    }
    const deletions = await readDeletionHistory(bucket, tenant);
    this.#histories.set(tenant, { version, readAtMs, deletions });
    return deletions;
  }
}
