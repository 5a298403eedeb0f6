/**
 * Retries a read if an ingester left the ring during it: the read may have missed both the ingester
 * and its last blocks. Also warns about local blocks and unheard seeds, which no query reaches.
 */
import { localBlocksWarning } from "../../replication/local-blocks.ts";
import { type BucketChangesView, bucketChangesOf } from "../../replication/losses.ts";
import { unheardSeedsWarning } from "../../replication/unheard-seeds.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type {
  LabelsRequest,
  MatchRequest,
  Queryable,
  SelectRequest,
  SeriesRequest,
} from "../../storage/queryable.ts";
import { RING_KEEPS_CHANGING } from "./ingesters/ingester-queryable.ts";

const ATTEMPTS_MAX = 3;

export interface AcrossDeparturesDependencies {
  readonly samples: Queryable;
  readonly ring: { readonly view: BucketChangesView };
  /** Start of the ingesters' retention. */
  readonly retainedSinceMs: () => number;
}

export class AcrossDepartures implements Queryable {
  readonly #deps: AcrossDeparturesDependencies;

  constructor(deps: AcrossDeparturesDependencies) {
    this.#deps = deps;
  }

  async select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    const warnings: string[] = [];
    const warn = (text: string): void => void warnings.push(text);
    const set = await this.#read(tenant, { minTimeMs: request.minTimeMs, warn }, (samples) =>
      samples.select(tenant, request),
    );
    if (warnings.length === 0) return set;
    return { ...set, warnings: [...(set.warnings ?? []), ...warnings] };
  }

  labelNames(tenant: string, request: LabelsRequest): Promise<string[]> {
    return this.#read(tenant, request, (samples) => samples.labelNames(tenant, request));
  }

  labelValues(tenant: string, name: string, request: LabelsRequest): Promise<string[]> {
    return this.#read(tenant, request, (samples) => samples.labelValues(tenant, name, request));
  }

  series(tenant: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    return this.#read(tenant, request, (samples) => samples.series(tenant, request));
  }

  async #read<Result>(
    tenant: string,
    { minTimeMs, warn }: Pick<MatchRequest, "minTimeMs" | "warn">,
    read: (samples: Queryable) => Promise<Result>,
  ): Promise<Result> {
    const { samples, ring, retainedSinceMs } = this.#deps;
    for (let attempt = 1; ; attempt++) {
      const before = bucketChangesOf(ring.view);
      const unheardBefore = unheardSeedsWarning(ring.view.members);
      const result = await read(samples);
      const isSteady = bucketChangesOf(ring.view) === before;
      if (!isSteady && attempt < ATTEMPTS_MAX) continue;
      if (!isSteady) warn?.(RING_KEEPS_CHANGING);
      const unheard = unheardBefore ?? unheardSeedsWarning(ring.view.members);
      if (unheard !== undefined) warn?.(unheard);
      if (minTimeMs >= retainedSinceMs()) return result;
      const warning = localBlocksWarning(ring.view.members, tenant, minTimeMs);
      if (warning !== undefined) warn?.(warning);
      return result;
    }
  }
}
