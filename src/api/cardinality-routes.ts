/** The `cardinality/…` endpoints: Mimir's, `growth` and `usage`. Responses have no Prometheus envelope. */

import { Buffer } from "node:buffer";
import { OpError } from "../base/errors.ts";
import { firstOf, firstOfInSteps } from "../base/first-of.ts";
import { compareText } from "../base/text-order.ts";
import { timeText } from "../base/time-text.ts";
import { perform, type Work } from "../base/work.ts";
import { lengthOf } from "../http/long-body.ts";
import { TIME_MAX_MS } from "../http/time-parameter.ts";
import type { Limits } from "../model/limits.ts";
import { badData } from "../query/errors.ts";
import type { WithWarnings } from "../query/tenant-statistics.ts";
import {
  ACTIVE_SERIES_IDLE_MS,
  type LabelStatistics,
  type ValueCount,
} from "../storage/label-statistics.ts";
import type { ApiRoute, Call } from "./api-route.ts";
import {
  type AnalysisDependencies,
  CardinalityAnalysis,
  type GrowthReport,
  type MetricUsage,
  type UsageAnalysis,
} from "./cardinality-analysis.ts";
import { CardinalityCache, type CardinalityResult } from "./cardinality-cache.ts";
import { checkEnabled, limitOf, selectorOf } from "./cardinality-parameters.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { estimateMark } from "./json.ts";

export function cardinalityRoutes(
  deps: ApiDependencies & AnalysisDependencies,
): readonly ApiRoute[] {
  const analysis = new CardinalityAnalysis(deps);
  const cache = new CardinalityCache(deps.recent);
  const common = { methods: ["GET", "POST"], op: "cardinality", isForOneTenant: true } as const;
  const route = (
    name: string,
    compute: (call: Call, limits: Limits) => Promise<CardinalityResult>,
  ): ApiRoute => ({
    ...common,
    path: `cardinality/${name}`,
    policy: "filters",
    handle: async (call) => {
      const limits = deps.limits.forTenant(call.tenant);
      checkEnabled(call.tenant, limits);
      const ttlMs = limits.resultsCacheTtlForCardinalityQueryMs;
      const about = `${name} ${await deps.statistics.deletionsVersion(call.tenant)}`;
      return await cache.get(call, about, ttlMs, (shared) => compute(shared, limits));
    },
  });
  return [
    route("label_names", async (call, limits) => {
      const limit = limitOf(call.parameters);
      return labelNamesJson(await statisticsOf(call, deps, limits, []), limit);
    }),
    route("label_values", async (call, limits) => {
      const names = labelNamesOf(call.parameters, limits);
      const limit = limitOf(call.parameters);
      const found = await statisticsOf(call, deps, limits, names);
      return await perform(labelValuesJson(found, limit), call.budget);
    }),
    route("active_series", (call, limits) => activeSeries(call, deps, limits)),
    route("growth", async (call) => growthJson(await analysis.growth(call))),
    {
      ...common,
      path: "cardinality/usage",
      // Never cached: a metric may have been read since.
      handle: async (call) => usageJson(await analysis.usage(call)),
    },
  ];
}

/** `names` empty: all labels. */
async function statisticsOf(
  { tenant, policy, parameters, signal, budget }: Call,
  { statistics, clock }: ApiDependencies,
  limits: Limits,
  names: readonly string[],
): Promise<WithWarnings<LabelStatistics>> {
  const activeSinceMs = clock.nowMs() - ACTIVE_SERIES_IDLE_MS;
  return await statistics.labelStatistics(tenant, {
    matchers: selectorOf(parameters) ?? [],
    policy,
    names,
    activeSinceMs: isActiveOnly(parameters) ? activeSinceMs : undefined,
    valuesMax: 0,
    sizeMaxBytes: limits.labelNamesAndValuesResultsMaxSizeBytes,
    signal,
    budget,
  });
}

async function activeSeries(
  { tenant, policy, parameters, signal }: Call,
  { querier, clock }: ApiDependencies,
  limits: Limits,
): Promise<CardinalityResult> {
  const matchers = selectorOf(parameters);
  if (matchers === undefined) throw badData("missing 'selector' parameter");
  const startMs = clock.nowMs() - ACTIVE_SERIES_IDLE_MS;
  const query = { startMs, endMs: TIME_MAX_MS, matcherSets: [matchers], policy, limit: 0 };
  const { body, warnings } = await querier.series(tenant, query, signal);
  const end = warnings.length === 0 ? "}" : `,"warnings":${JSON.stringify(warnings)}}`;
  const compute = [Buffer.from('{"data":'), body, Buffer.from(end)];
  const limitBytes = limits.activeSeriesResultsMaxSizeBytes;
  if (limitBytes === 0 || lengthOf(compute) <= limitBytes) return { body: compute, warnings };
  throw new OpError(
    "execution",
    `the active series in the response have more than ${limitBytes} bytes: narrow the selector, or raise -querier.active-series-results-max-size-bytes`,
  );
}

function isActiveOnly(parameters: URLSearchParams): boolean {
  const method = parameters.get("count_method") ?? "";
  if (method === "" || method === "inmemory") return false;
  if (method === "active") return true;
  throw badData(`invalid 'count_method' param '${method}'. valid options are: [inmemory, active]`);
}

function labelNamesOf(parameters: URLSearchParams, limits: Limits): readonly string[] {
  const names = [...new Set(parameters.getAll("label_names[]"))];
  if (names.length === 0) throw badData("'label_names[]' param is required");
  if (names.includes("")) throw badData("invalid 'label_names' param ''");
  const limit = limits.labelValuesMaxCardinalityLabelNamesPerRequest;
  if (limit > 0 && names.length > limit) {
    throw badData(
      `label values cardinality request label names limit (limit: ${limit} actual: ${names.length}) exceeded; request fewer label names, or raise -querier.label-values-max-cardinality-label-names-per-request`,
    );
  }
  return names;
}

function labelNamesJson(
  { labels, warnings }: WithWarnings<LabelStatistics>,
  limit: number,
): CardinalityResult {
  const cardinality = firstOf(
    labels,
    limit,
    (left, right) => right.valueCount - left.valueCount || compareText(left.name, right.name),
  );
  return counted(warnings, {
    label_values_count_total: labels.reduce((sum, { valueCount }) => sum + valueCount, 0),
    label_names_count: labels.length,
    cardinality: cardinality.map(({ name, valueCount }) => ({
      label_name: name,
      label_values_count: valueCount,
    })),
  });
}

function* labelValuesJson(
  { seriesCount, labels, warnings }: WithWarnings<LabelStatistics>,
  limit: number,
): Work<CardinalityResult> {
  const bySeries = labels.toSorted(
    (left, right) => right.seriesCount - left.seriesCount || compareText(left.name, right.name),
  );
  const listed: object[] = [];
  for (const { name, valueCount, seriesCount: count, values, valueSeriesCounts } of bySeries) {
    const at = (i: number): ValueCount => ({
      value: values[i] as string,
      seriesCount: valueSeriesCounts[i] as number,
    });
    const first = yield* firstOfInSteps({ length: values.length, at }, limit, bySeriesCount);
    listed.push({
      label_name: name,
      label_values_count: valueCount,
      series_count: count,
      cardinality: first.map((one) => ({ label_value: one.value, series_count: one.seriesCount })),
    });
  }
  return counted(warnings, { series_count_total: seriesCount, labels: listed });
}

function bySeriesCount(left: ValueCount, right: ValueCount): number {
  return right.seriesCount - left.seriesCount || compareText(left.value, right.value);
}

function counted(warnings: readonly string[], value: object): CardinalityResult {
  return { body: [Buffer.from(JSON.stringify({ ...value, ...estimateMark(warnings) }))], warnings };
}

function growthJson({ total, metrics, warnings }: GrowthReport): CardinalityResult {
  const listed = metrics.map(({ name, ...growth }) => ({ metric_name: name, ...growth }));
  return { body: [Buffer.from(JSON.stringify({ total, metrics: listed, warnings }))], warnings };
}

function usageJson(usage: UsageAnalysis): Buffer {
  const metric = ({ name, seriesCount, status, last }: MetricUsage): object => ({
    metric_name: name,
    series_count: seriesCount,
    status,
    last_used: last && timeText(last.atMs),
    source: last?.source,
    through: last?.through,
  });
  const json = {
    watched_since: timeText(usage.sinceMs),
    watched_until: timeText(usage.untilMs),
    last_gap: usage.gap?.reason,
    doubts: usage.doubts,
    warnings: usage.warnings,
    totals: usage.totals,
    metrics: [...usage.unread, ...usage.used].map(metric),
    selectors: usage.selectors.map(({ selector, atMs, source }) => ({
      selector,
      last_used: timeText(atMs),
      source,
    })),
    relabel_configs: usage.dropRules,
  };
  return Buffer.from(JSON.stringify(json));
}
