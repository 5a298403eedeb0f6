/** Finds where the stored results of a rule differ from what it gives now. Corrections and backfills both write these differences. */
import { minOf } from "../../base/arrays.ts";
import type { Work } from "../../base/work.ts";
import { REVISION_LABEL } from "../../model/hidden-labels.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import { unwrapParens } from "../../promql/syntax/ast.ts";
import { parsedQuery } from "../../query/planning.ts";
import type { StoredSeriesService } from "../../query/vector-service.ts";
import { isAboutStoredData } from "../../storage/warnings.ts";
import { merged } from "../eval/label-sets.ts";
import { paced } from "../eval/pace.ts";
import { mayWrite } from "../eval/rule-inputs.ts";
import { storable } from "../eval/rule-io.ts";
import type { PlannedRule } from "../inputs.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { WAIT_INTERVALS } from "../stale-series.ts";
import { nameIdOf } from "../store/source.ts";
import { type EvaluationContext, type Expected, expectedOf, incomplete } from "./expected.ts";
import { type OtherValue, otherValues } from "./shared-series.ts";
import { clipped, type Span, shareSteps, stepsIn, stepUpTo, within } from "./steps.ts";
import { isSameValue, type StoredSeries, storedSamples, type Value } from "./stored-samples.ts";

export interface CompareContext extends EvaluationContext {
  readonly stored: StoredSeriesService;
}

interface Text extends PlannedRule {
  /** The text is in force for these sample times. */
  readonly span: Span;
}

export interface Subject extends PlannedRule {
  readonly steps: Span;
  /** Steps from this time on are evaluated too, to know which series end at the first of `steps`. */
  readonly leadMs: number;
  /** The rule had this text and these steps during this time. */
  readonly inForce: Span;
  /** A backfill also withdraws series that only an earlier text of the rule can have given. */
  readonly isBackfill: boolean;
  /** These are the tenant's rules with the same name. Those of the same group are taken from `plan`. */
  readonly namesakes: readonly PlannedRule[];
  /** These are the rules with the same name in all versions of the group, and of the groups that it continues. */
  readonly texts?: readonly Text[];
  /** Tells whether the rule may have run at this time with other steps, in another group or before an edit. */
  readonly isOtherStep?: (timeMs: number) => boolean;
}

export interface Difference {
  readonly labels: Labels;
  readonly timeMs: number;
  readonly value: Value;
  /** The series had no value at this time, and gets one. */
  readonly isAdded: boolean;
  /** This is one above the stored revision, or 0 if nothing is stored at this time. */
  readonly revision: number;
}

export interface Comparison extends Pick<Expected, "failures" | "warnings"> {
  /** Those of a series are together, and in the order of time. */
  readonly differences: readonly Difference[];
  /** This many stored values are right. */
  readonly unchanged: number;
  readonly seriesCount: number;
  readonly hasLeadFailed: boolean;
}

/** A rival is another rule that may write some of the same series at the same times. */
interface Rival {
  readonly rule: Rule;
  readonly isEarlier: boolean;
  /** This is undefined if the rule was not evaluated. Its series are then left alone. */
  readonly expected: Expected | undefined;
}

const RIVALS_MAX = 32;
const DIFFERENCE_BYTES = 160;

export function withRevision(labels: Labels, revision: number): Labels {
  return revision === 0
    ? labels
    : merged(labels, [{ name: REVISION_LABEL, value: String(revision) }]);
}

/** Rejects if storage fails, or if a read may lack samples. */
export async function compare(subject: Subject, context: CompareContext): Promise<Comparison> {
  const { plan, rule, steps, leadMs } = subject;
  // Reading first gives a ruler that is paused here no higher revision than the one that takes over.
  const marginMs = plan.lookbackMs + plan.intervalMs;
  const stored = await readStored(subject, [steps[0] - marginMs, steps[1] + marginMs], context);
  const expected = await expectedOf(plan, rule, [leadMs, steps[1]], context);
  const all = [...expected.series.values(), ...stored.values()];
  const rivals: Rival[] = [];
  for (const { isEarlier, ...other } of rivalsOf(subject)) {
    const isNew = nameIdOf(other.plan.stored.id) !== nameIdOf(plan.stored.id);
    const sinceMs = isNew ? (other.plan.stored.createdAtMs ?? 0) - other.plan.offsetMs : 0;
    const shared = stepsIn(other.plan, clipped([leadMs, steps[1]], [sinceMs, Infinity]));
    if (shared === undefined || !all.some(({ labels }) => mayWrite(other.rule, labels))) continue;
    const theirs =
      rivals.length < RIVALS_MAX
        ? await expectedOf(other.plan, other.rule, shared, context)
        : undefined;
    rivals.push({ rule: other.rule, isEarlier, expected: theirs });
  }
  const failures = new Map([...expected.failures].filter(([timeMs]) => timeMs >= steps[0]));
  const otherValue = await otherValues(subject, steps, { stored, expected }, context);
  const work = differencesOf(subject, { stored, expected, rivals, otherValue }, failures, context);
  const { differences, unchanged } = await paced(work, context.clock, context.signal);
  const seriesCount = Math.max(expected.series.size, stored.size);
  const hasLeadFailed = leadMs < steps[0] && expected.failures.has(leadMs);
  return {
    differences,
    unchanged,
    failures,
    warnings: expected.warnings,
    seriesCount,
    hasLeadFailed,
  };
}

/** Returns the stored series that have the rule's name and labels, by `labelsKey`. */
export async function readStored(
  { plan, rule }: PlannedRule,
  times: Span,
  {
    stored,
    clock,
    signal,
    reserve,
  }: Pick<CompareContext, "stored" | "clock" | "signal" | "reserve">,
): Promise<Map<string, StoredSeries>> {
  const matchers = [{ name: METRIC_NAME, value: rule.name }, ...rule.labels].map(
    (label): Matcher => ({ type: "=", ...label }),
  );
  const request = { matchers, minTimeMs: times[0], maxTimeMs: times[1] };
  const set = await stored.storedSeries(plan.stored.tenant, request, signal);
  const doubt = set.warnings?.find((warning) => !isAboutStoredData(warning));
  if (doubt !== undefined) throw incomplete(doubt);
  reserve(set.data.length);
  return await paced(storedSamples(set, times, reserve), clock, signal);
}

/** All rules agree on their order, so two that record the same series do not overwrite each other. */
function rivalsOf({
  plan,
  rule,
  namesakes,
  inForce,
  isBackfill,
}: Subject): (PlannedRule & { isEarlier: boolean })[] {
  const [id, position] = [nameIdOf(plan.stored.id), plan.rules.indexOf(rule)];
  const own = plan.rules.flatMap((other, at) =>
    other.kind === "record" && other.name === rule.name && at !== position
      ? { plan, rule: other, isEarlier: at < position, id }
      : [],
  );
  // If the rule has moved, its new group did not have it at these steps.
  const hasMoved =
    !isBackfill &&
    inForce[1] < Infinity &&
    namesakes.every((one) => one.plan.stored.id !== plan.stored.id);
  const others = namesakes
    .map((one) => ({ ...one, id: nameIdOf(one.plan.stored.id) }))
    .filter((one) => one.id !== id && one.rule.kind === "record" && shareSteps(plan, one.plan))
    .map((one) => ({ ...one, isEarlier: !hasMoved && one.id < id }));
  return [...own, ...others].sort((a, b) => Number(a.id > b.id) - Number(a.id < b.id));
}

function* differencesOf(
  subject: Subject,
  found: {
    stored: Map<string, StoredSeries>;
    expected: Expected;
    rivals: readonly Rival[];
    otherValue: OtherValue;
  },
  failures: Map<number, string>,
  { reserve }: CompareContext,
): Work<Pick<Comparison, "differences" | "unchanged">> {
  const { plan, steps, leadMs } = subject;
  const { stored, expected } = found;
  const mayGive = labelTest(subject);
  const differences: Difference[] = [];
  let unchanged = 0;
  for (const key of new Set([...expected.series.keys(), ...stored.keys()])) {
    yield;
    const [own, old] = [expected.series.get(key), stored.get(key)];
    const { labels } = (own ?? old)!;
    const rivals = found.rivals.filter(({ rule }) => mayWrite(rule, labels));
    // A sender may push series of the same name, and nothing of theirs may be withdrawn.
    const mayWithdraw = !hasOtherWriter(subject, old) && (own !== undefined || mayGive(labels));
    if (own === undefined && !mayWithdraw) continue;
    const count = differences.length;
    let isLive = isLiveBefore(plan, old, leadMs);
    for (let timeMs = leadMs; timeMs <= steps[1]; timeMs += plan.intervalMs) {
      const sample = old?.samples.get(timeMs);
      const isUnknown = ({ expected: theirs }: Rival): boolean =>
        theirs?.failures.has(timeMs) ?? true;
      if (expected.failures.has(timeMs) || rivals.some(isUnknown)) {
        if (sample !== undefined) isLive = sample.value !== "stale";
        continue;
      }
      const valueOf = (rival: Rival | undefined) =>
        rival?.expected?.series.get(key)?.values.get(timeMs);
      const rival = rivals.find((one) => valueOf(one) !== undefined);
      const ownValue = rival?.isEarlier === true ? undefined : own?.values.get(timeMs);
      const result = ownValue ?? valueOf(rival);
      const wasLive = isLive;
      isLive =
        result !== undefined || (timeMs < steps[0] && typeof (sample?.value ?? "") !== "string");
      if (timeMs < steps[0]) continue;
      if (result === undefined && !(sample === undefined ? wasLive : mayWithdraw)) continue;
      // The rival fills its own gaps.
      if (rival !== undefined && ownValue === undefined && sample === undefined) continue;
      const other = result === undefined ? found.otherValue(key, timeMs) : undefined;
      if (other !== undefined && sample === undefined) continue;
      const { value, refusal } = storable(
        { labels, value: result ?? other ?? "stale" },
        plan.limits,
      );
      if (refusal !== undefined && result !== undefined) failures.getOrInsert(timeMs, refusal);
      const isSame = sample !== undefined && isSameValue(sample.value, value);
      if (isSame && ownValue !== undefined) unchanged++;
      if (isSame || refusal !== undefined) continue;
      const isAdded = result !== undefined && (sample?.value ?? "stale") === "stale";
      differences.push({ labels, timeMs, value, isAdded, revision: (sample?.revision ?? -1) + 1 });
    }
    const isGiven = own?.values.has(steps[1]) === true && !failures.has(steps[1]);
    const end = isGiven ? endAfter(subject, labels, old) : undefined;
    if (end !== undefined) differences.push(end);
    reserve(DIFFERENCE_BYTES * (differences.length - count));
  }
  return { differences, unchanged };
}

/**
 * Ends a series after the last step of a text. The runner does not know one that a correction has added, or one from before a restart.
 * The marker comes a millisecond before the next step of a rule that may continue the series, so it displaces no sample and leaves no gap.
 */
function endAfter(
  { plan, steps: [, lastMs], inForce, namesakes, texts = [] }: Subject,
  labels: Labels,
  stored: StoredSeries | undefined,
): Difference | undefined {
  if (lastMs + plan.intervalMs <= inForce[1]) return undefined;
  const others = namesakes
    .filter((one) => one.plan.stored.id !== plan.stored.id)
    .map((one): Text => {
      const createdMs = (one.plan.stored.createdAtMs ?? 0) - one.plan.offsetMs;
      return { ...one, span: [createdMs + 1, Infinity] };
    });
  const steps = others.concat(texts).flatMap(({ plan: heir, rule, span }) => {
    const untilMs = inForce[1] + WAIT_INTERVALS * plan.intervalMs + heir.intervalMs;
    const soon = within(heir, [span], [inForce[1] + 1, untilMs]);
    return mayWrite(rule, labels) ? soon.map(([firstMs]) => firstMs) : [];
  });
  const nextMs = steps.length > 0 ? minOf(steps) : lastMs + plan.intervalMs;
  const isFollowed = stored?.samples.keys().some((timeMs) => lastMs < timeMs && timeMs <= nextMs);
  if (isFollowed === true || nextMs === lastMs + 1 || nextMs > lastMs + plan.lookbackMs)
    return undefined;
  return { labels, timeMs: nextMs - 1, value: "stale", isAdded: false, revision: 0 };
}

function isLiveBefore(plan: GroupPlan, series: StoredSeries | undefined, timeMs: number): boolean {
  let [lastMs, isLive] = [timeMs - plan.lookbackMs - plan.intervalMs - 1, false];
  for (const [sampleMs, { value }] of series?.samples ?? []) {
    if (sampleMs >= timeMs || sampleMs < lastMs || stepUpTo(plan, sampleMs) !== sampleMs) continue;
    [lastMs, isLive] = [sampleMs, value !== "stale"];
  }
  return isLive;
}

/** Samples do not name their writer, but rules write only at their steps. */
function hasOtherWriter(
  { plan, inForce, isOtherStep }: Subject,
  series: StoredSeries | undefined,
): boolean {
  const isOther = ([timeMs, { value }]: readonly [number, { readonly value: Value }]): boolean =>
    value !== "stale" &&
    inForce[0] <= timeMs &&
    timeMs <= inForce[1] &&
    stepUpTo(plan, timeMs) !== timeMs &&
    isOtherStep?.(timeMs) !== true;
  return series?.samples.entries().some(isOther) === true;
}

/** Returns a test of whether the rule's outermost aggregation, if it has one, can give a series with these labels. */
function labelTest({ plan, rule, isBackfill }: Subject): (labels: Labels) => boolean {
  try {
    const expr = unwrapParens(parsedQuery(rule.expr, plan.limits));
    if (isBackfill || expr.kind !== "aggregate" || expr.param !== undefined) return () => true;
    const added = new Set([METRIC_NAME, ...rule.labels.map(({ name }) => name)]);
    return (labels) =>
      labels.every(({ name }) => added.has(name) || expr.grouping.includes(name) !== expr.without);
  } catch {
    return () => false;
  }
}
