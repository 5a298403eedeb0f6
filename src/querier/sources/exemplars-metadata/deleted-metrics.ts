/** Metadata goes when a pending deletion has taken every series of its metric. */

import type { Clock } from "../../../base/clock.ts";
import type { KnownDeletions } from "../../../blocks/deletions/known-deletions.ts";
import { TIME_MAX_MS, TIME_MIN_MS } from "../../../http/time-parameter.ts";
import type { MetricMetadata } from "../../../model/exemplars-metadata.ts";
import { METRIC_NAME } from "../../../model/labels.ts";
import type { QueryService } from "../../../query/service.ts";
import type { MatchRequest, Queryable } from "../../../storage/queryable.ts";
import { mayHaveSeries, RECENT_MS } from "./metric-families.ts";

export interface DeletedMetricsDependencies {
  readonly deletions: Pick<KnownDeletions, "of">;
  /** Ingesters and sidecars, with the deleted series. */
  readonly stored: Pick<Queryable, "labelValues">;
  readonly querier: Pick<QueryService, "labelValues">;
  readonly clock: Clock;
}

/** Returns a test for entries. */
export async function deletedMetrics(
  { deletions, stored, querier, clock }: DeletedMetricsDependencies,
  tenant: string,
  { signal, warn }: Pick<MatchRequest, "warn"> & { readonly signal: AbortSignal },
): Promise<(entry: MetricMetadata) => boolean> {
  const { cuts } = await deletions.of(tenant);
  if (cuts.areNone) return () => false;
  const selected = await stored.labelValues(tenant, METRIC_NAME, {
    matcherSets: cuts.selections.map(({ matchers }) => matchers),
    minTimeMs: clock.nowMs() - RECENT_MS,
    maxTimeMs: TIME_MAX_MS,
    limit: 0,
    partial: "accepted",
    signal,
    warn,
  });
  if (selected.length === 0) return () => false;
  const query = { matcherSets: [], startMs: TIME_MIN_MS, endMs: TIME_MAX_MS, limit: 0 };
  const left = await querier.labelValues(
    tenant,
    METRIC_NAME,
    { ...query, partialResponse: true },
    signal,
  );
  for (const warning of left.warnings) warn?.(warning);
  const [reached, listed] = [new Set(selected), new Set(left.items)];
  return (entry) => mayHaveSeries(entry, reached) && !mayHaveSeries(entry, listed);
}
