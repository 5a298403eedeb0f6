/** A series that is missing only because its rule is behind must not start an alert, or be replaced by a default in a catch-up. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage } from "../../base/errors.ts";
import type { GroupPlan } from "../plan.ts";
import type { Attempt, Step } from "./attempt.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import { LOOKBACK_MS } from "./gaps.ts";
import type { Input, NegatedRead } from "./rule-inputs.ts";
import type { RuleState } from "./rule-state.ts";

/** An input that stays too slow for its readers is worth an alert. */
const SLOW_MS_MAX = 10 * 60_000;
/** An input without a sample in this time is taken to be empty anyway, as one of errors may be. */
const EMPTY_MS = 2 * 3_600_000;
/** Checking that for every evaluation would use up the time of a catch-up. */
const RECHECK_MS = 20_000;
/** Further than waiting for a slow input leaves a rule behind. */
const FAR_BEHIND_MS = 4 * 60_000;

interface Evaluation {
  readonly timeMs: number;
  /** A slow input may not have noticed the recovery yet. */
  readonly isAfterOutage: boolean;
}

/** Before an evaluation. */
export function noteSlowInputs(
  { gaps, rule }: RuleState,
  inputs: readonly Input[],
  { timeMs, isAfterOutage }: Evaluation,
  { intervalMs }: GroupPlan,
  clock: Clock,
): void {
  const isRecord = rule.kind === "record";
  if (clock.nowMs() - timeMs > FAR_BEHIND_MS) gaps.farBehindAtMs = clock.nowMs();
  const isCatchUp = timeMs <= gaps.farBehindAtMs + LOOKBACK_MS;
  // Otherwise a rule uses what it reads, as in Prometheus. One that reads itself must not lose its series.
  const applies = isRecord
    ? isCatchUp && !inputs.some(({ name }) => name === rule.name)
    : isCatchUp || intervalMs <= SLOW_MS_MAX;
  let reads: Map<NegatedRead, boolean> | undefined;
  for (const input of inputs) {
    const { owedMs, dueMs, slowMs = isAfterOutage ? 0 : undefined, negated, hasInputs } = input;
    if (slowMs === undefined) continue;
    const untilMs = Math.max(slowMs, dueMs < timeMs ? timeMs : 0);
    gaps.slowMs = Math.max(gaps.slowMs, untilMs);
    // The gap lasts until the input's next result.
    if (slowMs > 0) gaps.lackInput(slowMs - 1);
    const isUnknown = isRecord && (timeMs <= slowMs || owedMs < timeMs);
    // Each rule of a chain may need an interval to have samples again.
    const mayLack = timeMs <= untilMs + LOOKBACK_MS && (!isRecord || hasInputs === true);
    for (const read of applies && (isUnknown || mayLack) ? negated : [])
      (reads ??= new Map()).set(read, isUnknown);
  }
  gaps.slowInputs = reads && {
    sinceMs: clock.monotonicMs(),
    hadSeries: new Map(),
    ...gaps.slowInputs,
    reads,
  };
}

/** A warning, if the rule's result may be due to such a missing series. */
export async function missingInput(
  { io, clock }: EvaluatorDependencies,
  { stored, offsetMs }: GroupPlan,
  { gaps: { slowInputs }, rule }: RuleState,
  { timeMs, signal }: Attempt,
  { warnings }: Step,
): Promise<string | undefined> {
  if (slowInputs === undefined) return undefined;
  const isEmpty = async (query: string): Promise<boolean> =>
    (await io.query(stored, { query, timeMs: timeMs - offsetMs }, signal)).samples.length === 0;
  const hadSeries = async ({ selector, rangeMs }: NegatedRead): Promise<boolean> => {
    const never = `absent_over_time(${selector}[${rangeMs + EMPTY_MS}ms])`;
    const known = slowInputs.hadSeries.get(never);
    if (known && (known.had || clock.monotonicMs() <= known.atMs + RECHECK_MS)) return known.had;
    const had = await isEmpty(never);
    slowInputs.hadSeries.set(never, { had, atMs: clock.monotonicMs() });
    return had;
  };
  try {
    for (const [read, isUnknown] of slowInputs.reads) {
      const range = `${read.selector}[${read.rangeMs}ms]`;
      // `rate` needs two samples.
      const inRange = isUnknown ? `count_over_time(${range}) > 1` : `last_over_time(${range})`;
      const now = `count(${read.rangeMs > 0 ? inRange : read.selector})`;
      if (!(await isEmpty(now)) || !(isUnknown || (await hadSeries(read)))) continue;
      if (clock.monotonicMs() - slowInputs.sinceMs >= SLOW_MS_MAX) return undefined;
      const effect = rule.kind === "alert" ? "no new alert starts" : "nothing is recorded";
      return `${effect}: ${now} is empty, and its rule was behind`;
    }
  } catch (error) {
    // These queries may exceed a limit, or need the bucket, where the rule's own does not.
    signal.throwIfAborted();
    warnings.push(`an input that was behind may lack samples: ${errorMessage(error)}`);
    return undefined;
  }
  slowInputs.sinceMs = clock.monotonicMs();
  return undefined;
}
