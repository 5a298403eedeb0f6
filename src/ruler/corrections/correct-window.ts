/** Corrects one window of a group's dirty steps: compares each rule in order, writes the differences, and marks their readers. */
import { errorMessage, OpError } from "../../base/errors.ts";
import type { ProcessMemory } from "../../base/process-memory.ts";
import { DeletedIntervals } from "../../blocks/deletions/deleted-intervals.ts";
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { isApproximateNote } from "../../promql/engine/approximate.ts";
import type { SeriesAppender, TypedSeries } from "../../write/series.ts";
import { labelsKey } from "../eval/label-sets.ts";
import { pacer } from "../eval/pace.ts";
import type { TenantMetrics } from "../metrics.ts";
import { type GroupPlan, tenantsReadBy } from "../plan.ts";
import {
  type CompareContext,
  compare,
  type Difference,
  readStored,
  withRevision,
} from "./compare.ts";
import { expiredResult } from "./expired.ts";
import type { Item, Ledger, Version } from "./ledger.ts";
import type { MarkContext } from "./mark-touched.ts";
import { blockRevision } from "./rule-blocks.ts";
import { readsBack } from "./rule-reads.ts";
import { SampleBuffer } from "./sample-buffer.ts";
import { joined, type Span, stepCount, stepsIn, stepUpTo, within } from "./steps.ts";
import { isSameValue } from "./stored-samples.ts";
import { undecidable } from "./undecidable.ts";
import { withMemory } from "./window.ts";

export interface WindowDependencies
  extends Pick<CompareContext, "io" | "stored" | "clock" | "evaluation" | "signal">,
    Pick<MarkContext, "writersOf" | "circleOf"> {
  readonly appender: Pick<SeriesAppender, "append">;
  readonly limits: LimitsSource;
  readonly memory: ProcessMemory;
  readonly metrics: TenantMetrics;
  /** Returns the tenant's pending and finished series deletions. */
  readonly deletionsOf: (tenant: string) => Promise<readonly SeriesDeletion[]>;
  /** It is told of the times at which the item's results may have changed. */
  readonly onChanged: (item: Item, times: Span) => void;
  readonly storeBlock: (buffer: SampleBuffer) => Promise<unknown>;
}

export interface Window {
  readonly version: Version;
  readonly steps: Span;
}

interface Corrected {
  /** These steps were compared. */
  readonly spans: readonly Span[];
  /** These differences are too old for the ingesters. */
  readonly old: readonly Difference[];
  readonly seriesCount: number;
}

/** Steps whose correction has failed for this long are given up. */
const RETRIED_MS = 86_400_000;
/** Failures that take a query's whole time are repeated ever more rarely, up to this. */
const BACKOFF_MS_MAX = 30 * 60_000;
const CONFLICTS_MAX = 3;
const FAILURES_MAX = 10;
const SLICE_SAMPLES = 2_000;

const CONFLICT = new OpError(
  "unavailable",
  "something else writes other values for the same series and times",
);

/** Returns the steps to correct next, up to `doneMs`. The newest run of dirty steps comes first, and each run goes forward in time. */
export function nextWindow(
  ledger: Ledger,
  doneMs: number,
  passed: ReadonlyMap<Item, number>,
  deps: Pick<WindowDependencies, "clock" | "evaluation" | "circleOf">,
): Window | undefined {
  const { clock } = deps;
  for (const version of ledger.versions) {
    const { plan, items, size } = version;
    const due = (item: Item): Span[] => dueSteps(item, doneMs, passed, clock.monotonicMs());
    const run = joined(items.flatMap(due), plan.intervalMs).at(-1);
    if (run === undefined) continue;
    const steps = size.firstOf(plan, run);
    const isSingle = items.some(
      (item) => within(plan, due(item), steps).length > 0 && goesStepwise(item, deps),
    );
    return { version, steps: isSingle ? [steps[0], steps[0]] : steps };
  }
  return undefined;
}

/** Returns the earliest step to correct of the rules that have these names. */
export function firstStep(
  ledger: Ledger,
  names: Pick<ReadonlySet<string>, "has">,
  doneMs: number,
  passed: ReadonlyMap<Item, number>,
  nowMs: number,
): Window | undefined {
  let first: Window | undefined;
  for (const item of ledger.items.filter(({ rule }) => names.has(rule.name))) {
    const timeMs = dueSteps(item, doneMs, passed, nowMs)[0]?.[0] ?? Infinity;
    if (timeMs < (first?.steps[0] ?? Infinity))
      first = { version: item.version, steps: [timeMs, timeMs] };
  }
  return first;
}

/** Tells whether a step may depend on the rule's earlier steps. */
function goesStepwise(
  { version: { plan }, rule }: Item,
  { evaluation, circleOf }: Pick<WindowDependencies, "evaluation" | "circleOf">,
): boolean {
  return circleOf(plan)?.rules.has(rule.name) === true || readsBack(plan, rule, evaluation);
}

function dueSteps(
  item: Item,
  doneMs: number,
  passed: ReadonlyMap<Item, number>,
  nowMs: number,
): Span[] {
  if (item.dirty.length === 0 || nowMs < (item.problem?.retryMs ?? -Infinity)) return [];
  return within(item.version.plan, item.dirty, [
    0,
    Math.min(doneMs, (passed.get(item) ?? Infinity) - 1),
  ]);
}

/**
 * A rule that fails gets an entry in `passed`, and its steps from that time on wait for the next round.
 * Returns whether anything was written. Rejects only if the signal aborts.
 */
export function correctWindow(
  ledger: Ledger,
  { version, steps }: Window,
  passed: Map<Item, number>,
  deps: WindowDependencies,
): Promise<boolean> {
  const { clock, signal, memory } = deps;
  const { plan } = version;
  const { tenant } = plan.stored;
  const fail = (item: Item, error: unknown): void => {
    signal.throwIfAborted();
    if (version.size.shrinksAfter(error, stepCount(plan, steps))) return;
    passed.set(item, steps[0]);
    noteProblem(ledger, item, steps, error, deps);
  };
  const laterOf: CompareContext["laterOf"] = (of, rule, timeMs) =>
    deps.circleOf(of)?.rules.get(rule.name) ?? (of === plan ? version.laterAt(rule, timeMs) : []);
  return withMemory(memory, tenant, async (reserveForBlock) => {
    const old = new Map<Item, Corrected>();
    let [seriesCount, longestMs, hasWritten, hasFailed] = [1, 0, false, false];
    for (const item of version.items) {
      const startMs = clock.monotonicMs();
      if (within(plan, dueSteps(item, Infinity, passed, startMs), steps).length === 0) continue;
      // An earlier rule has just made it dirty, and the next windows take it step by step.
      if (steps[0] < steps[1] && goesStepwise(item, deps)) continue;
      try {
        const result = await withMemory(memory, tenant, (reserve) =>
          correctRule(
            ledger,
            item,
            steps,
            { ...deps, laterOf, reserve, failuresMax: FAILURES_MAX },
            () => (hasWritten = true),
          ),
        );
        reserveForBlock(200 * result.old.length);
        if (result.old.length > 0) old.set(item, result);
        else done(ledger, item, result);
        seriesCount = Math.max(seriesCount, result.seriesCount);
      } catch (error) {
        hasFailed = true;
        fail(item, error);
      }
      longestMs = Math.max(longestMs, clock.monotonicMs() - startMs);
    }
    if (!hasFailed) version.size.note(stepCount(plan, steps), seriesCount, longestMs);
    if (old.size === 0) return hasWritten;
    try {
      await deps.storeBlock(
        await bufferOf(
          [...old.values()].flatMap((one) => one.old),
          deps,
        ),
      );
      for (const [item, result] of old) done(ledger, item, result);
    } catch (error) {
      for (const item of old.keys()) fail(item, error);
    }
    return true;
  });
}

function done(ledger: Ledger, item: Item, { spans }: Corrected): void {
  for (const span of spans) ledger.clean(item, span);
  item.problem = undefined;
}

function noteProblem(
  ledger: Ledger,
  item: Item,
  steps: Span,
  error: unknown,
  { clock, metrics }: WindowDependencies,
): void {
  const nowMs = clock.monotonicMs();
  const text = errorMessage(error);
  const { sinceMs = nowMs, count = 0 } = item.problem ?? {};
  const isTimeout = error instanceof OpError && error.code === "timeout";
  const retryMs = isTimeout ? nowMs + Math.min(BACKOFF_MS_MAX, 60_000 * 2 ** count) : 0;
  item.problem = { text, sinceMs, count: count + 1, retryMs };
  metrics.failedCorrections.inc({ user: item.version.plan.stored.tenant });
  if (error === CONFLICT && count + 1 >= CONFLICTS_MAX)
    ledger.leaveAlone(item, steps, text, clock.nowMs());
  else if (nowMs - sinceMs > RETRIED_MS)
    ledger.leaveAlone(
      item,
      [0, clock.nowMs()],
      `their correction failed for a day: ${text}`,
      clock.nowMs(),
    );
}

async function correctRule(
  ledger: Ledger,
  item: Item,
  window: Span,
  context: WindowDependencies & CompareContext,
  onWrite: () => void,
): Promise<Corrected> {
  const { clock, evaluation, limits, metrics } = context;
  const { version, rule } = item;
  const { plan } = version;
  const user = { user: plan.stored.tenant };
  const leaveAlone = (steps: Span, reason: string): void =>
    ledger.leaveAlone(item, steps, reason, clock.nowMs());
  const deletions = (await Promise.all(tenantsReadBy(plan).map(context.deletionsOf))).flat();
  const rest: Span = [window[0], item.dirty.at(-1)?.[1] ?? window[1]];
  const nowMs = clock.nowMs();
  const facts = {
    limits,
    evaluation,
    deletions,
    nowMs,
    seriesExpiryMs: ledger.seriesExpiryMs(nowMs),
  };
  for (const { steps, reason } of undecidable({ plan, rule }, rest, facts))
    leaveAlone(steps, reason);
  const cuts = new DeletedIntervals(await context.deletionsOf(plan.stored.tenant));
  const isStepwise = goesStepwise(item, context);
  const texts = ledger.items
    .filter((one) => one.rule.name === rule.name)
    .map((one) => ({ plan: one.version.plan, rule: one.rule, span: one.version.span }));
  const isOtherStep = otherSteps(ledger, item, context);
  const result = {
    spans: within(plan, item.dirty, window),
    old: [] as Difference[],
    seriesCount: 0,
  };
  for (const steps of result.spans) {
    const lead = stepsIn(plan, [Math.max(version.span[0], steps[0] - plan.intervalMs), steps[0]]);
    const namesakes = context.writersOf(plan.stored.tenant, rule.name);
    const times = {
      isOtherStep,
      texts,
      steps,
      leadMs: isStepwise ? steps[0] : (lead?.[0] ?? steps[0]),
      inForce: version.span,
    };
    const found = await compare({ plan, rule, ...times, isBackfill: false, namesakes }, context);
    metrics.comparedSteps.inc(user, stepCount(plan, steps));
    result.seriesCount = Math.max(result.seriesCount, found.seriesCount);
    const differences = found.differences.filter(
      ({ labels, timeMs }) => !cuts.reaches(labels, timeMs),
    );
    const series = new Set(differences.map(({ labels }) => labels));
    const obstacle = found.warnings.values().some(isApproximateNote)
      ? "only downsampled data is left of the rule's input"
      : expiredResult(series, limits.forTenant(plan.stored.tenant), {
          fromMs: steps[0],
          nowMs: clock.nowMs(),
        });
    if (obstacle !== undefined) leaveAlone(steps, obstacle);
    for (const [timeMs, error] of found.failures)
      leaveAlone([timeMs, timeMs], `the rule fails: ${error}`);
    if (obstacle !== undefined || differences.length === 0) continue;
    const changed = differences.reduce<Span>(
      ([fromMs, toMs], { timeMs }) => [Math.min(fromMs, timeMs), Math.max(toMs, timeMs)],
      [Infinity, -Infinity],
    );
    context.signal.throwIfAborted();
    onWrite();
    let isTaken = true;
    let limit: string | undefined;
    try {
      isTaken = await append(item, differences, context, (reason) => (limit = reason));
    } finally {
      // A write that has failed may have stored a part.
      if (isTaken) context.onChanged(item, changed);
      if (differences.some(({ timeMs, isAdded }) => timeMs === steps[1] && isAdded))
        ledger.markNext(item, steps[1]);
    }
    if (!isTaken && isStepwise) {
      leaveAlone(
        steps,
        "the rule depends on its own or later results, and those times are beyond out_of_order_time_window",
      );
      continue;
    }
    if (!isTaken) result.old = result.old.concat(differences);
    else if (limit === undefined) await verify(item, changed, differences, context);
    // A live step loses such series too. A retry would hold up the later steps of the others.
    else leaveAlone(steps, `some results are not stored: err-mimir-${limit}`);
    metrics.correctedSamples.inc(user, differences.length);
  }
  return result;
}

/** Returns a test of whether a time is a step of a group that has or had the rule. */
function otherSteps(
  ledger: Ledger,
  { version, rule }: Item,
  { writersOf }: WindowDependencies,
): (timeMs: number) => boolean {
  const plansOf = (name?: string): GroupPlan[] => [
    ...new Set(writersOf(version.plan.stored.tenant, name).map(({ plan }) => plan)),
  ];
  let known: GroupPlan[] | undefined;
  let all: GroupPlan[] | undefined;
  const answers = new Map<number, boolean>();
  return (timeMs) =>
    answers.getOrInsertComputed(timeMs, () => {
      const hasStep = (plan: GroupPlan): boolean => stepUpTo(plan, timeMs) === timeMs;
      known ??= plansOf(rule.name).concat(ledger.versions.map(({ plan }) => plan));
      // The rule may have moved here from any group, but a sender may well write at a whole second.
      const isFormer = ledger.otherSteps.some(
        ([stepMs, everyMs]) => (timeMs - stepMs) % everyMs === 0,
      );
      return (
        isFormer ||
        known.some(hasStep) ||
        (timeMs % 1000 !== 0 && (all ??= plansOf()).some(hasStep))
      );
    });
}

/** Returns false if the ingesters refuse these times. `onLimit` is called if a limit of the tenant refuses a new series. */
async function append(
  { version: { plan } }: Item,
  differences: readonly Difference[],
  { appender, limits, clock, signal }: WindowDependencies,
  onLimit: (reason: string) => void,
): Promise<boolean> {
  const { tenant } = plan.stored;
  const pace = pacer(clock, signal);
  for (let from = 0; from < differences.length; from += SLICE_SAMPLES) {
    const slice = differences.slice(from, from + SLICE_SAMPLES);
    const series = [...Map.groupBy(slice, ({ labels }) => labels)].flatMap(([labels, own]) =>
      Array.from(
        Map.groupBy(own, ({ revision }) => revision),
        ([revision, samples]): TypedSeries => ({
          labels: withRevision(labels, revision),
          samples: samples.map(({ timeMs, value }) => ({ timestampMs: timeMs, value })),
        }),
      ),
    );
    for (const { reason } of await appender.append(tenant, series, limits.forTenant(tenant))) {
      if (reason === "sample-timestamp-too-old" || reason === "sample-out-of-order") return false;
      if (reason === "max-series-per-user" || reason === "max-series-per-metric") onLimit(reason);
      else if (reason !== "sample-duplicate-timestamp")
        throw new OpError("execution", `a corrected sample is not stored: err-mimir-${reason}`);
    }
    await pace();
  }
  return true;
}

/** Another ruler may have written the same revision with an older value, and ingesters do not always report that. */
async function verify(
  { version: { plan }, rule }: Item,
  times: Span,
  differences: readonly Difference[],
  context: CompareContext,
): Promise<void> {
  const stored = await readStored({ plan, rule }, times, context);
  const pace = pacer(context.clock, context.signal);
  for (const [labels, own] of Map.groupBy(differences, (one) => one.labels)) {
    const samples = stored.get(labelsKey(labels))?.samples;
    for (const { timeMs, value } of own)
      if (!isSameValue(samples?.get(timeMs)?.value ?? "stale", value)) throw CONFLICT;
    await pace();
  }
}

async function bufferOf(
  differences: Difference[],
  { clock, signal }: WindowDependencies,
): Promise<SampleBuffer> {
  const buffer = new SampleBuffer();
  const nowMs = clock.nowMs();
  await buffer.addAll(
    differences,
    (revision) => blockRevision(revision, nowMs),
    pacer(clock, signal),
  );
  return buffer;
}
