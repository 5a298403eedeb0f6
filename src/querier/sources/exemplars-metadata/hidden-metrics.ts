/** Under a label policy, metadata is shown only for metrics that have a permitted series. */
import type { Clock } from "../../../base/clock.ts";
import { TIME_MAX_MS } from "../../../http/time-parameter.ts";
import type { MetricMetadata } from "../../../model/exemplars-metadata.ts";
import { permittedSelectors } from "../../../model/label-policy.ts";
import { METRIC_NAME } from "../../../model/labels.ts";
import type { QueryService } from "../../../query/service.ts";
import type { MatchRequest } from "../../../storage/queryable.ts";
import { hasSeries, RECENT_MS } from "./metric-families.ts";

/** Returns a test for entries. */
export async function hiddenMetrics(
  {
    querier,
    clock,
  }: { readonly querier: Pick<QueryService, "labelValues">; readonly clock: Clock },
  tenant: string,
  {
    policy,
    signal,
    warn,
  }: Pick<MatchRequest, "policy" | "warn"> & { readonly signal: AbortSignal },
): Promise<(entry: MetricMetadata) => boolean> {
  if (permittedSelectors(policy, tenant) === undefined) return () => false;
  const times = { startMs: clock.nowMs() - RECENT_MS, endMs: TIME_MAX_MS };
  const query = { matcherSets: [], policy, ...times, limit: 0, partialResponse: true };
  const { items, warnings } = await querier.labelValues(tenant, METRIC_NAME, query, signal);
  for (const warning of warnings) warn?.(warning);
  const permitted = new Set(items);
  return (entry) => !hasSeries(entry, permitted);
}
