/** Evaluates a recording rule at past steps, and returns what the live ruler would have written with today's input. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import type { Histogram } from "../../model/histogram.ts";
import type { Labels } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { VectorResult } from "../../query/vector-service.ts";
import { TIED_VALUES } from "../../storage/warnings.ts";
import { labelsKey } from "../eval/label-sets.ts";
import { ITEMS_PER_STEP, paced } from "../eval/pace.ts";
import { doubtOf, type RuleIo, reasonOf } from "../eval/rule-io.ts";
import { overLimitText, recordedLabels, SAME_LABELS } from "../eval/rule-output.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { laterSamples } from "./later-rules.ts";
import { type Evaluation, readsBack } from "./rule-reads.ts";
import { type Span, stepCount } from "./steps.ts";

export interface EvaluationContext {
  readonly io: Pick<RuleIo, "query">;
  readonly clock: Clock;
  readonly evaluation: Evaluation;
  /** Returns the rules of later groups in a step's circle. A backfill lacks it, and the group's owner corrects its steps afterwards. */
  readonly laterOf?: (plan: GroupPlan, rule: Rule, timeMs: number) => readonly Rule[];
  readonly signal: AbortSignal;
  /** It is told of memory before that is used, and may throw. */
  readonly reserve: (bytes: number) => void;
  /** After this many failed queries of single steps, the remaining steps count as failed too. */
  readonly failuresMax: number;
}

export interface ExpectedSeries {
  readonly labels: Labels;
  /** The keys are times. */
  readonly values: Map<number, number | Histogram>;
}

export interface Expected {
  /** The keys are those of `labelsKey`. */
  readonly series: Map<string, ExpectedSeries>;
  /** These are the steps at which the rule itself fails, each with its error. Their values do not count. */
  readonly failures: Map<number, string>;
  readonly warnings: Set<string>;
}

/** These functions and modifiers give a range query other values than an instant one. */
const OF_THE_QUERY = /\b(?:start|end|step|range)\s*\(/i;
const READS_LATER =
  "it reads a later rule: its results may differ from live ones if anything else writes series with that name and labels";

/** Rejects if storage fails, or if a result may lack samples. */
export async function expectedOf(
  plan: GroupPlan,
  rule: Rule,
  steps: Span,
  context: EvaluationContext,
): Promise<Expected> {
  const { io, clock, signal } = context;
  const { intervalMs } = plan;
  const expected: Expected = { series: new Map(), failures: new Map(), warnings: new Set() };
  const isReadingBack = readsBack(plan, rule, context.evaluation);
  const onGuess = (): void => void expected.warnings.add(READS_LATER);
  let [failures, lastError] = [0, ""];

  const evaluate = async ([fromMs, toMs]: Span): Promise<void> => {
    const isSingle = fromMs === toMs;
    const later = context.laterOf?.(plan, rule, fromMs) ?? [];
    const hides = later.length > 0 || isReadingBack;
    const inHalves = async (): Promise<void> => {
      const middleMs = fromMs + Math.floor(stepCount(plan, [fromMs, toMs]) / 2) * intervalMs;
      await evaluate([fromMs, middleMs - intervalMs]);
      await evaluate([middleMs, toMs]);
    };
    if (failures >= context.failuresMax) {
      for (let at = fromMs; at <= toMs; at += intervalMs) expected.failures.set(at, lastError);
      return;
    }
    if (!isSingle && (hides || OF_THE_QUERY.test(rule.expr))) return await inHalves();
    const request = {
      query: rule.expr,
      timeMs: fromMs,
      range: { endMs: toMs, stepMs: isSingle ? 0 : intervalMs },
      hidden: hides ? laterSamples(plan, rule, later, fromMs + plan.offsetMs, onGuess) : undefined,
      checkSize: (bytes: number) => context.reserve(2 * bytes),
    };
    let result: VectorResult;
    try {
      result = await io.query(plan.stored, request, signal);
    } catch (error) {
      if (signal.aborted || error instanceof TooLarge || reasonOf(error) !== "user") throw error;
      // One step may be at fault, or the range may exceed a limit that each step keeps.
      if (!isSingle) return await inHalves();
      failures++;
      return void expected.failures.set(fromMs, (lastError = errorMessage(error)));
    }
    const doubt = doubtOf(result) ?? result.warnings.find((one) => one.includes(TIED_VALUES));
    if (doubt !== undefined) throw incomplete(doubt);
    for (const warning of result.warnings) expected.warnings.add(warning);
    await paced(collect(plan, rule, fromMs, result.samples, expected), clock, signal);
  };

  await evaluate(steps);
  return expected;
}

/** The memory for this many steps is not there, but that for fewer may be. */
export class TooLarge extends OpError {}

export function incomplete(doubt: string): OpError {
  return new OpError("unavailable", `its result may be incomplete: ${doubt}`);
}

function* collect(
  { limit, limits }: GroupPlan,
  rule: Rule,
  fromMs: number,
  samples: readonly Sample[],
  { series, failures }: Expected,
): Work<void> {
  const labelsOf = recordedLabels(rule);
  const counts = new Map<number, number>();
  let last: { readonly of: Labels; readonly series: ExpectedSeries } | undefined;
  for (const [at, { labels: of, value, timeMs = fromMs }] of samples.entries()) {
    if (at % ITEMS_PER_STEP === 0) yield;
    if (last?.of !== of) {
      const labels = labelsOf(of);
      const create = (): ExpectedSeries => ({ labels, values: new Map() });
      last = { of, series: series.getOrInsertComputed(labelsKey(labels), create) };
    }
    if (last.series.values.has(timeMs)) failures.set(timeMs, SAME_LABELS);
    last.series.values.set(timeMs, value);
    counts.set(timeMs, (counts.get(timeMs) ?? 0) + 1);
  }
  for (const [timeMs, count] of counts) {
    if (limit > 0 && count > limit) failures.set(timeMs, overLimitText(limit, count, "series"));
    // No ingester checks the series of a block.
    else if (count > (limits.maxGlobalSeriesPerUser || Infinity))
      failures.set(timeMs, `its ${count} series exceed max_global_series_per_user`);
  }
}
