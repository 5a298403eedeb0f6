/** Answers requests for exemplars and metadata, in the process that serves the API: there is nothing to evaluate or cache. */

import { maxOf } from "../../../base/arrays.ts";
import type { Clock } from "../../../base/clock.ts";
import { mapConcurrently } from "../../../base/map-concurrently.ts";
import { retryForMemory } from "../../../base/retry-for-memory.ts";
import { TimeSlicer } from "../../../base/time-slicer.ts";
import type { RequestBudget } from "../../../base/work.ts";
import type { DeletedTenants } from "../../../blocks/deleted-tenants.ts";
import type { KnownDeletions } from "../../../blocks/deletions/known-deletions.ts";
import type { MetricMetadata } from "../../../model/exemplars-metadata.ts";
import { isHiddenLabel } from "../../../model/hidden-labels.ts";
import type { Labels } from "../../../model/labels.ts";
import type { LimitsSource } from "../../../model/limits.ts";
import { allReplicaLabels, withoutReplicas } from "../../../model/replica-labels.ts";
import { visibleRequest } from "../../../model/visible-matchers.ts";
import type {
  ExemplarMetadataService,
  ExemplarsQuery,
  Found,
  MetadataQuery,
  SeriesExemplars,
} from "../../../query/exemplar-metadata-service.ts";
import type { QueryQueue } from "../../../query/queue.ts";
import type { QueryService } from "../../../query/service.ts";
import { federatedLimits, isFederated, tenantsOf } from "../../../query/tenants.ts";
import { earliestMs } from "../../../query/window.ts";
import { AHEAD_MS, extraAheadMs } from "../../../replication/write-quorums.ts";
import { permittedRequest } from "../permitted-series.ts";
import { labelsOfTenant, requestOfTenant } from "../tenant-label.ts";
import type { DeletedExemplars } from "./deleted-exemplars.ts";
import { type DeletedMetricsDependencies, deletedMetrics } from "./deleted-metrics.ts";
import { hiddenMetrics } from "./hidden-metrics.ts";
import { ExemplarMerge, MetadataMerge } from "./merge.ts";
import type { ExemplarMetadataRequest, ExemplarMetadataSource } from "./source.ts";

/** Of a federated request. */
const TENANTS_AT_ONCE = 4;

/** Objects take about so many times the bytes of their batch. */
const DECODED_GROWTH = 6;

export interface ExemplarMetadataReaderDependencies {
  readonly sources: readonly ExemplarMetadataSource[];
  readonly deleted: Pick<DeletedExemplars, "of">;
  readonly deletedMetrics?: DeletedMetricsDependencies;
  readonly querier: Pick<QueryService, "labelValues">;
  readonly deletedTenants: Pick<DeletedTenants, "isDeleting">;
  readonly deletions: Pick<KnownDeletions, "tenantWarnings">;
  readonly queue: Pick<QueryQueue, "run">;
  /** Per tenant, not combined. */
  readonly limits: LimitsSource;
  /** 0: unlimited. */
  readonly metadataRetentionMs: number;
  readonly clock: Clock;
  readonly slicer?: TimeSlicer | undefined;
}

export class ExemplarMetadataReader implements ExemplarMetadataService {
  readonly #deps: ExemplarMetadataReaderDependencies;
  readonly #slicer: TimeSlicer;

  constructor(deps: ExemplarMetadataReaderDependencies) {
    this.#deps = deps;
    this.#slicer = deps.slicer ?? new TimeSlicer(deps.clock);
  }

  exemplars(name: string, query: ExemplarsQuery): Promise<Found<SeriesExemplars>> {
    const { limits, clock, deleted } = this.#deps;
    const combined = federatedLimits(limits).forTenant(name);
    const exemplarsMax = combined.maxFetchedExemplarsPerQuery;
    const partial =
      (query.partialResponse ?? combined.queryPartialResponse) ? "accepted" : "refused";
    return this.#run(name, query, async (signal, warn, budget) => {
      const merge = new ExemplarMerge(exemplarsMax);
      await mapConcurrently(tenantsOf(name), TENANTS_AT_ONCE, async (tenant) => {
        const minTimeMs = Math.max(
          query.startMs,
          earliestMs(limits.forTenant(tenant), clock.nowMs()),
        );
        const { matcherSets, policy } = query;
        const all = visibleRequest({ matcherSets, policy, minTimeMs, maxTimeMs: query.endMs });
        const asked = all && isFederated(name) ? requestOfTenant(all, tenant) : all;
        const own = asked && permittedRequest(asked, tenant);
        if (own === undefined || minTimeMs > query.endMs) return;
        const pushedSinceMs = minTimeMs - AHEAD_MS - extraAheadMs(limits.forTenant(tenant));
        const batches = await this.#read(
          budget,
          tenant,
          { ...own, signal, warn, partial, pushedSinceMs },
          (member, ending) => member.exemplars(tenant, { ...own, exemplarsMax, signal: ending }),
        );
        const replicaLabels = query.replicaLabels ?? allReplicaLabels(limits.forTenant(tenant));
        const shown = (stored: Labels): Labels =>
          withoutReplicas(
            isFederated(name) ? labelsOfTenant(stored, tenant) : stored,
            replicaLabels,
          ).filter((label) => !isHiddenLabel(label.name));
        await budget.run(
          merge.add(batches, { deleted: await deleted.of(tenant, own, warn), shown }),
        );
      });
      return await budget.run(merge.finish());
    });
  }

  metadata(name: string, query: MetadataQuery): Promise<Found<readonly MetricMetadata[]>> {
    const { clock, metadataRetentionMs, deletedMetrics: names } = this.#deps;
    return this.#run(name, query, async (signal, warn, budget) => {
      const merge = new MetadataMerge();
      const nowMs = clock.nowMs();
      const pushedSinceMs = metadataRetentionMs === 0 ? 0 : nowMs - metadataRetentionMs;
      // A query builder is more useful with a warning about one sidecar than without any metadata.
      const request = { matcherSets: [], minTimeMs: nowMs, maxTimeMs: Infinity, signal, warn };
      await mapConcurrently(tenantsOf(name), TENANTS_AT_ONCE, async (tenant) => {
        const batches = await this.#read(
          budget,
          tenant,
          { ...request, partial: "accepted", pushedSinceMs },
          (member, ending) => member.metadata(tenant, { metric: query.metric, signal: ending }),
        );
        const isDeleted = names && (await deletedMetrics(names, tenant, request));
        const { policy } = query;
        const isHidden = await hiddenMetrics(this.#deps, tenant, { policy, signal, warn });
        await budget.run(
          merge.add(batches, (entry) => isHidden(entry) || isDeleted?.(entry) === true),
        );
      });
      return await budget.run(merge.finish());
    });
  }

  #run<Item>(
    tenant: string,
    { signal, stats }: ExemplarsQuery | MetadataQuery,
    find: (
      signal: AbortSignal,
      warn: (text: string) => void,
      budget: RequestBudget,
    ) => Promise<Item[]>,
  ): Promise<Found<Item>> {
    return this.#deps.queue.run({ tenant, signal, stats }, async (deadline) => {
      const warnings = new Set<string>();
      const items = await this.#slicer.withBudget(tenant, deadline, (budget) =>
        deadline.race(find(deadline.signal, (text) => void warnings.add(text), budget)),
      );
      return { items, warnings: [...warnings] };
    });
  }

  async #read(
    budget: RequestBudget,
    tenant: string,
    request: ExemplarMetadataRequest,
    read: Parameters<ExemplarMetadataSource>[2],
  ): Promise<Uint8Array[]> {
    const { sources, deletedTenants, deletions } = this.#deps;
    // Ingesters may learn of a deletion seconds later. While the bucket is down, they decide.
    if (await deletedTenants.isDeleting(tenant).catch(() => false)) return [];
    for (const text of deletions.tenantWarnings(tenant)) request.warn?.(text);
    return await retryForMemory(budget, async (admit) => {
      const all = await Promise.all(sources.map((source) => source(tenant, request, read)));
      const sizes = all.flat().map(({ length }) => length);
      // Replicas send the same items, which are kept once.
      admit(sizes.reduce((sum, size) => sum + size, DECODED_GROWTH * Math.max(0, maxOf(sizes))));
      return all.flat();
    });
  }
}
