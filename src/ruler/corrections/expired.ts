/** Whether retention or `max_query_lookback` takes the inputs or the results of past steps. */
import { formatDuration } from "../../base/duration.ts";
import { compileMatcher } from "../../model/compiled-matcher.ts";
import { formatLabels, type Labels, labelValue } from "../../model/labels.ts";
import type { Limits, LimitsSource } from "../../model/limits.ts";
import type { Matcher } from "../../model/matchers.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import { planned } from "../../query/planning.ts";
import { fixedValueOf } from "../eval/rule-inputs.ts";
import { type GroupPlan, tenantsReadBy } from "../plan.ts";
import { quoted } from "../rules/subject.ts";
import type { Rule } from "../rules/types.ts";
import type { Evaluation } from "./rule-reads.ts";

interface Period {
  /** 0: for ever. */
  readonly periodMs: number;
  readonly name: string;
}

interface Times {
  /** Of the first sample. */
  readonly fromMs: number;
  readonly nowMs: number;
  /** If the compactor holds series retention back, it has gone no further than this time. */
  readonly seriesExpiryMs?: number;
}

/** The first input that may be gone, as a message. Series that are gone cannot be looked at, so selectors decide. */
export function expiredInput(
  plan: GroupPlan,
  rules: readonly Rule[],
  { fromMs, nowMs, seriesExpiryMs = nowMs }: Times,
  { limits, evaluation }: { readonly limits: LimitsSource; readonly evaluation: Evaluation },
): string | undefined {
  const window = { startMs: fromMs, endMs: fromMs, stepMs: 0 };
  const options = { ...evaluation, replicaLabels: [], resolutionMaxMs: 0 };
  const reads = rules.flatMap(({ name, expr }) =>
    planned(expr, window, plan.limits, options).selectors.map((one) => ({ name, ...one })),
  );
  for (const tenant of tenantsReadBy(plan)) {
    const own = limits.forTenant(tenant);
    const retention = seriesPeriodsOf(own);
    for (const { name, matchers, minTimeMs } of reads) {
      const last = retention.findIndex((one) => implies(matchers, one.matchers));
      const possible = retention
        .slice(0, last + 1)
        .filter((one) => mayOverlap(matchers, one.matchers));
      const over =
        shortestOver([...possible, ...commonPeriodsOf(own)], seriesExpiryMs - minTimeMs) ??
        shortestOver([longestOf(retention), ...commonPeriodsOf(own)], nowMs - minTimeMs);
      if (over === undefined) continue;
      const whose = tenant === plan.stored.tenant ? "the tenant's" : `source tenant ${tenant}'s`;
      const reach = formatDuration(Math.max(0, Math.round((fromMs - minTimeMs) / 1000) * 1000));
      return `rule ${quoted(name)} reads ${reach} back, and so may need samples beyond ${whose} ${textOf(over)}`;
    }
  }
  return undefined;
}

/** The first series that would be deleted or hidden at once, as a message. */
export function expiredResult(
  series: Iterable<Labels>,
  limits: Limits,
  { fromMs, nowMs }: Times,
): string | undefined {
  const retention = seriesPeriodsOf(limits).map((one) => ({
    matchers: one.matchers.map((matcher) => compileMatcher(matcher)),
    over: shortestOver([one, ...commonPeriodsOf(limits)], nowMs - fromMs),
  }));
  if (retention.every(({ over }) => over === undefined)) return undefined;
  for (const labels of series) {
    const over = retention.find(({ matchers }) =>
      matchers.every((one) => one.matches(labelValue(labels, one.name) ?? "")),
    )?.over;
    if (over === undefined) continue;
    return `samples of ${formatLabels(labels).slice(0, 300)} would be beyond the tenant's ${textOf(over)}`;
  }
  return undefined;
}

/** The first that selects a series applies. The last selects all. */
function seriesPeriodsOf(limits: Limits): (Period & { readonly matchers: readonly Matcher[] })[] {
  return [
    ...limits.compactorSeriesRetention.map(({ selector, periodMs }) => ({
      matchers: parseSeriesSelector(selector),
      periodMs,
      name: `compactor_series_retention for ${selector}`,
    })),
    {
      matchers: [],
      periodMs: limits.compactorBlocksRetentionPeriodMs,
      name: "compactor_blocks_retention_period",
    },
  ];
}

function commonPeriodsOf(limits: Limits): Period[] {
  const raw = { periodMs: limits.compactorRetentionRawMs, name: "compactor_retention_raw" };
  const copies = { periodMs: limits.compactorRetention5mMs, name: "compactor_retention_5m" };
  // Lossless copies have every sample too, so the longer period counts.
  const copiesLast =
    limits.compactorDownsamplingEnabled &&
    (copies.periodMs || Infinity) > (raw.periodMs || Infinity);
  return [
    copiesLast ? copies : raw,
    { periodMs: limits.maxQueryLookbackMs, name: "max_query_lookback" },
  ];
}

/** Whole blocks expire after this period, which no hold delays. */
function longestOf(periods: readonly Period[]): Period {
  const lengthOf = ({ periodMs }: Period): number => periodMs || Infinity;
  return periods.reduce((longest, one) => (lengthOf(one) > lengthOf(longest) ? one : longest));
}

function shortestOver(periods: readonly Period[], ageMs: number): Period | undefined {
  const over = periods.filter(({ periodMs }) => periodMs > 0 && ageMs > periodMs);
  return over.sort((left, right) => left.periodMs - right.periodMs)[0];
}

function textOf({ name, periodMs }: Period): string {
  return `${name} of ${formatDuration(periodMs)}`;
}

/** Whether all series of `selector` match, or none. Undefined: that depends on the series. */
function decide(selector: readonly Matcher[], matcher: Matcher): boolean | undefined {
  const value = fixedValueOf(selector, matcher.name);
  return value === undefined ? undefined : compileMatcher(matcher).matches(value);
}

function implies(selector: readonly Matcher[], other: readonly Matcher[]): boolean {
  return other.every((matcher) => decide(selector, matcher) === true);
}

export function mayOverlap(left: readonly Matcher[], right: readonly Matcher[]): boolean {
  return (
    right.every((matcher) => decide(left, matcher) !== false) &&
    left.every((matcher) => decide(right, matcher) !== false)
  );
}
