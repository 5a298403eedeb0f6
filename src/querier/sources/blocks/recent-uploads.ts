/**
 * Adds blocks uploaded by sidecars or promtool for the recent range, which is otherwise read from
 * ingesters only. For a tenant without such blocks this costs one scan of the index.
 */
import type { ChosenRange } from "../../../blocks/choose-blocks.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import type {
  LabelsRequest,
  MatchRequest,
  Queryable,
  SelectRequest,
  SeriesRequest,
} from "../../../storage/queryable.ts";
import { mergedQueryable } from "../merged-queryable.ts";
import type { BlocksReader, BlocksScope } from "./blocks-reader.ts";

export interface RecentUploadsDependencies {
  readonly others: Queryable;
  /** From this time on, `others` reads only ingesters. */
  readonly completeSinceMs: () => number;
  readonly blocks: BlocksReader;
}

interface Plan {
  readonly queryable: Queryable;
  readonly warning?: string;
}

export class RecentUploads implements Queryable {
  readonly #deps: RecentUploadsDependencies;

  constructor(dependencies: RecentUploadsDependencies) {
    this.#deps = dependencies;
  }

  async select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    const { queryable, warning } = await this.#plan(tenant, request);
    const set = await queryable.select(tenant, request);
    return warning === undefined ? set : { ...set, warnings: [...(set.warnings ?? []), warning] };
  }

  async labelNames(tenant: string, request: LabelsRequest): Promise<string[]> {
    return (await this.#planLabels(tenant, request)).labelNames(tenant, request);
  }

  async labelValues(tenant: string, name: string, request: LabelsRequest): Promise<string[]> {
    return (await this.#planLabels(tenant, request)).labelValues(tenant, name, request);
  }

  async series(tenant: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    return (await this.#planLabels(tenant, request)).series(tenant, request);
  }

  async #planLabels(tenant: string, request: MatchRequest): Promise<Queryable> {
    const { queryable, warning } = await this.#plan(tenant, request);
    if (warning !== undefined) request.warn?.(warning);
    return queryable;
  }

  async #plan(tenant: string, { minTimeMs, maxTimeMs }: ChosenRange): Promise<Plan> {
    const { others, completeSinceMs, blocks } = this.#deps;
    const range = { minTimeMs: Math.max(minTimeMs, completeSinceMs()), maxTimeMs };
    if (range.minTimeMs > maxTimeMs) return { queryable: others };
    const scope = await blocks.planUploads(tenant, range);
    if (scope === undefined) {
      const warning =
        "object storage is unavailable: samples that did not come by remote write may be missing";
      return { queryable: others, warning };
    }
    if (scope.plan.blocks.length === 0) return { queryable: others };
    return { queryable: mergedQueryable([others, scopeQueryable(blocks, scope)]) };
  }
}

function scopeQueryable(blocks: BlocksReader, scope: BlocksScope): Queryable {
  return {
    select: (_tenant, request) => blocks.select(scope, request),
    labelNames: (_tenant, request) => blocks.labelNames(scope, request),
    labelValues: (_tenant, name, request) => blocks.labelValues(scope, name, request),
    series: (_tenant, request) => blocks.series(scope, request),
  };
}
