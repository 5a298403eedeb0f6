/** A tenant's series by metric and label, their growth, and their use: for the cardinality API and page. Records no use. */
import { Buffer } from "node:buffer";
import { OpError } from "../base/errors.ts";
import { firstOfInSteps } from "../base/first-of.ts";
import { compareText } from "../base/text-order.ts";
import { perform } from "../base/work.ts";
import { METRIC_NAME } from "../model/labels.ts";
import type { Limits } from "../model/limits.ts";
import { durationText, selectorText } from "../promql/syntax/printer.ts";
import { parseOptions } from "../query/planning.ts";
import type { RulesService } from "../query/rules-service.ts";
import type { WithWarnings } from "../query/tenant-statistics.ts";
import {
  ACTIVE_SERIES_IDLE_MS,
  type LabelStatistics,
  type LabelStatisticsRequest,
} from "../storage/label-statistics.ts";
import { dropRules } from "../usage/drop-rule.ts";
import type { UsageRecorder } from "../usage/recorder.ts";
import {
  type LastUse,
  type UsageReport,
  type UsageRequest,
  type UsageStatus,
  usageReport,
} from "../usage/report.ts";
import type { Call } from "./api-route.ts";
import { BlockedQueries } from "./blocked-queries.ts";
import { checkEnabled, durationOf, limitOf, selectorOf } from "./cardinality-parameters.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { metricBatches } from "./metric-batches.ts";
import { optionalBoolean } from "./parameters.ts";

/** Values of a label that each ingester reports for the overview. */
export const VALUES_MAX = 1000;
const HOUR_MS = 3_600_000;
/** A series is present at a time if it has a sample in this period before it. */
const PRESENT_MS = 5 * 60_000;
const BATCHED_METRICS_MAX = 200;
const GROWTH_METRICS_MAX = 50_000;

export type AnalysisCall = Pick<Call, "tenant" | "policy" | "parameters" | "signal" | "budget">;

/** `querier` must be one that records no use. */
export interface AnalysisDependencies
  extends Pick<ApiDependencies, "querier" | "statistics" | "limits" | "clock"> {
  readonly recorder: Pick<UsageRecorder, "known">;
  readonly rules: Pick<RulesService, "groups">;
}

export interface Overview extends WithWarnings<LabelStatistics> {
  /** These count only the series that the selector matches. */
  readonly selectedCount: number;
  readonly activeCount: number;
  readonly metricCount: number;
  readonly metrics: readonly (MetricSeries & { readonly activeCount: number })[];
}

export interface MetricSeries {
  readonly name: string;
  readonly seriesCount: number;
}

export interface Growth {
  readonly before: number;
  readonly now: number;
  readonly started: number;
  readonly ended: number;
}

export interface GrowthReport {
  readonly total: Growth;
  readonly metrics: readonly (Growth & { readonly name: string })[];
  readonly warnings: readonly string[];
}

export interface MetricUsage extends MetricSeries {
  readonly status: UsageStatus;
  readonly last: LastUse | undefined;
}

export interface UsageAnalysis extends Omit<UsageReport, "metrics"> {
  readonly totals: Readonly<Record<UsageStatus, { metrics: number; series: number }>>;
  /** The first `limit` of each kind, by series. `unread` are all unused or all unknown. */
  readonly unread: readonly MetricUsage[];
  readonly used: readonly MetricUsage[];
  /** Drops the listed unused metrics; "" if there are none. */
  readonly dropRules: string;
}

/** Methods reject with an OpError for invalid parameters, and if the tenant may not use them. */
export class CardinalityAnalysis {
  readonly #deps: AnalysisDependencies;
  readonly #blocked = new BlockedQueries();

  constructor(deps: AnalysisDependencies) {
    this.#deps = deps;
  }

  async overview(call: AnalysisCall): Promise<Overview> {
    const limit = limitOf(call.parameters);
    const matchers = selectorOf(call.parameters) ?? [];
    const activeSinceMs = this.#deps.clock.nowMs() - ACTIVE_SERIES_IDLE_MS;
    // One after the other, and the active series first: a series that starts meanwhile must not make a count negative.
    const active = await this.#metrics(call, { matchers, activeSinceMs });
    const all = await this.#metrics(call, { matchers });
    const found = await this.#statistics(call, { matchers, names: [], valuesMax: VALUES_MAX });
    const activeOf = new Map(active.metrics.map(({ name, seriesCount }) => [name, seriesCount]));
    return {
      ...found,
      warnings: [...new Set([...found.warnings, ...all.warnings, ...active.warnings])],
      selectedCount: all.seriesCount,
      activeCount: Math.min(all.seriesCount, active.seriesCount),
      metricCount: all.metrics.length,
      metrics: (await largest(all.metrics, limit, call)).map((metric) => ({
        ...metric,
        activeCount: Math.min(metric.seriesCount, activeOf.get(metric.name) ?? 0),
      })),
    };
  }

  async growth(call: AnalysisCall): Promise<GrowthReport> {
    const limit = limitOf(call.parameters);
    const periodMs = durationOf(call.parameters, "period") ?? HOUR_MS;
    const matchers = selectorOf(call.parameters) ?? [];
    const inMemory = await this.#metrics(call, { matchers });
    const top = await largest(inMemory.metrics, BATCHED_METRICS_MAX, call);
    const selectors = metricBatches(top, inMemory.seriesCount).map((batch) =>
      selectorText({ metric: "", matchers: [...matchers, batch] }),
    );
    const nowMs = this.#deps.clock.nowMs();
    const warnings = new Set<string>();
    const count = async (timeMs: number, rangeMs: number): Promise<Map<string, number>> => {
      const counts = new Map<string, number>();
      for (const selector of selectors) {
        const query = `count by (${METRIC_NAME}) (last_over_time(${selector}[${durationText(rangeMs)}]))`;
        for (const [name, series] of await this.#countsByName(call, query, timeMs, warnings))
          counts.set(name, series);
      }
      return counts;
    };
    const before = await count(nowMs - periodMs, PRESENT_MS);
    const now = await count(nowMs, PRESENT_MS);
    const ever = await count(nowMs, periodMs + PRESENT_MS);
    const all = Array.from(ever, ([name, seen]) => {
      const [from, to] = [before.get(name) ?? 0, now.get(name) ?? 0];
      return { name, before: from, now: to, started: seen - from, ended: seen - to };
    });
    const sum = (of: keyof Growth): number => all.reduce((total, one) => total + one[of], 0);
    const changeOf = ({ started, ended }: Growth): number => started + ended;
    const first = firstOfInSteps(
      listOf(all),
      limit,
      (a, b) => changeOf(b) - changeOf(a) || b.now - a.now || compareText(a.name, b.name),
    );
    return {
      total: {
        before: sum("before"),
        now: sum("now"),
        started: sum("started"),
        ended: sum("ended"),
      },
      metrics: await perform(first, call.budget),
      warnings: [...warnings],
    };
  }

  async usage(call: AnalysisCall): Promise<UsageAnalysis> {
    if (call.policy !== undefined) {
      const message =
        "the use of metrics is recorded for the whole tenant, and this request may see only some of its series";
      throw new OpError("forbidden", message);
    }
    const { parameters } = call;
    const limit = limitOf(parameters);
    const options: Pick<UsageRequest, "unusedForMs" | "ignoreGap"> = {
      unusedForMs: durationOf(parameters, "unused_for"),
      ignoreGap: optionalBoolean(parameters, "ignore_gap") ?? false,
    };
    const found = await this.#metrics(call, { matchers: selectorOf(parameters) ?? [] });
    const names = found.metrics.map(({ name }) => name);
    const { metrics, ...report } = await usageReport({ ...call, ...options, names }, this.#deps);
    const none = () => ({ metrics: 0, series: 0 });
    const totals = { used: none(), unused: none(), unknown: none() };
    const [used, unread]: [MetricUsage[], MetricUsage[]] = [[], []];
    for (const [i, { status, last }] of metrics.entries()) {
      const { name, seriesCount } = found.metrics[i] as MetricSeries;
      totals[status].metrics++;
      totals[status].series += seriesCount;
      (status === "used" ? used : unread).push({ name, seriesCount, status, last });
    }
    const listed = await largest(unread, limit, call);
    const unused = listed.filter(({ status }) => status === "unused");
    return {
      ...report,
      warnings: [...report.warnings, ...found.warnings],
      totals,
      unread: listed,
      used: await largest(used, limit, call),
      dropRules: dropRules(unused.map(({ name }) => name)),
    };
  }

  async #metrics(
    call: AnalysisCall,
    request: Pick<LabelStatisticsRequest, "matchers" | "activeSinceMs">,
  ): Promise<WithWarnings<{ metrics: MetricSeries[]; seriesCount: number }>> {
    const found = await this.#statistics(call, { ...request, names: [METRIC_NAME], valuesMax: 0 });
    const { values = [], valueSeriesCounts = [], seriesCount = 0 } = found.labels[0] ?? {};
    const metrics = values.map((name, i) => ({ name, seriesCount: valueSeriesCounts[i] ?? 0 }));
    return { metrics, seriesCount, warnings: found.warnings };
  }

  #statistics(
    { tenant, policy, signal, budget }: AnalysisCall,
    request: Omit<LabelStatisticsRequest, "sizeMaxBytes">,
  ): Promise<WithWarnings<LabelStatistics>> {
    const sizeMaxBytes = this.#limitsOf(tenant).labelNamesAndValuesResultsMaxSizeBytes;
    return this.#deps.statistics.labelStatistics(tenant, {
      ...request,
      policy,
      sizeMaxBytes,
      signal,
      budget,
    });
  }

  async #countsByName(
    { tenant, policy, signal }: AnalysisCall,
    query: string,
    timeMs: number,
    warnings: Set<string>,
  ): Promise<Map<string, number>> {
    const limits = this.#limitsOf(tenant);
    const window = { query, startMs: timeMs, endMs: timeMs, stepMs: 0 };
    this.#blocked.check(window, limits.blockedQueries, parseOptions(limits));
    const request = { ...window, policy, lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
    // Replicas are series too.
    const found = await this.#deps.querier.query(tenant, { ...request, replicaLabels: [] }, signal);
    for (const warning of found.warnings) warnings.add(warning);
    // About 80 bytes for each metric.
    if (found.body.length > 80 * GROWTH_METRICS_MAX) {
      throw new OpError("execution", "too many metrics to compare: narrow them with a selector");
    }
    const { result } = JSON.parse(Buffer.from(found.body).toString()) as {
      result: { metric: Record<string, string>; value: [number, string] }[];
    };
    return new Map(
      result.map(({ metric, value }) => [metric[METRIC_NAME] ?? "", Number(value[1])]),
    );
  }

  #limitsOf(tenant: string): Limits {
    const limits = this.#deps.limits.forTenant(tenant);
    checkEnabled(tenant, limits);
    return limits;
  }
}

function listOf<Item>(items: readonly Item[]): { length: number; at: (index: number) => Item } {
  return { length: items.length, at: (index) => items[index] as Item };
}

async function largest<Metric extends MetricSeries>(
  metrics: readonly Metric[],
  limit: number,
  { budget }: AnalysisCall,
): Promise<Metric[]> {
  const bySeries = (a: Metric, b: Metric): number =>
    b.seriesCount - a.seriesCount || compareText(a.name, b.name);
  return await perform(firstOfInSteps(listOf(metrics), limit, bySeries), budget);
}
