/** A series that is missing only because its rule is behind must not start an alert. */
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
/** An input without a sample in this time, or in two intervals, is taken to be empty anyway, as one of errors may be. */
const EMPTY_MS = 2 * 3_600_000;
/** Checking that for every evaluation would use up the time of a catch-up. */
const RECHECK_MS = 20_000;

interface Evaluation {
  readonly timeMs: number;
  /** A slow input may not have noticed the recovery yet. */
  readonly isAfterOutage: boolean;
  readonly isCatchUp: boolean;
}

/** Before an evaluation. */
export function noteSlowInputs(
  { gaps }: RuleState,
  inputs: readonly Input[],
  { timeMs, isAfterOutage, isCatchUp }: Evaluation,
  { intervalMs }: GroupPlan,
  clock: Clock,
): void {
  let reads: Set<NegatedRead> | undefined;
  for (const { dueMs, slowMs = isAfterOutage ? 0 : undefined, negated } of inputs) {
    if (slowMs === undefined) continue;
    const untilMs = Math.max(slowMs, dueMs < timeMs ? timeMs : 0);
    gaps.slowMs = Math.max(gaps.slowMs, untilMs);
    // The gap lasts until the input's next result.
    if (slowMs > 0) gaps.lackInput(slowMs - 1);
    // Each rule of a chain may need an interval to have samples again.
    if (timeMs <= untilMs + LOOKBACK_MS && (isCatchUp || intervalMs <= SLOW_MS_MAX))
      for (const read of negated) (reads ??= new Set()).add(read);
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
  { stored, offsetMs, intervalMs }: GroupPlan,
  { gaps: { slowInputs } }: RuleState,
  { timeMs, signal }: Attempt,
  { warnings }: Step,
): Promise<string | undefined> {
  if (slowInputs === undefined) return undefined;
  const isEmpty = async (query: string): Promise<boolean> =>
    (await io.query(stored, { query, timeMs: timeMs - offsetMs }, signal)).samples.length === 0;
  try {
    for (const { selector, rangeMs } of slowInputs.reads) {
      const now = `count(${rangeMs > 0 ? `last_over_time(${selector}[${rangeMs}ms])` : selector})`;
      const never = `absent_over_time(${selector}[${rangeMs + Math.max(EMPTY_MS, 2 * intervalMs)}ms])`;
      if (!(await isEmpty(now))) continue;
      let past = slowInputs.hadSeries.get(never);
      if (past === undefined || (!past.had && clock.monotonicMs() > past.atMs + RECHECK_MS)) {
        past = { had: await isEmpty(never), atMs: clock.monotonicMs() };
        slowInputs.hadSeries.set(never, past);
      }
      if (!past.had) continue;
      if (clock.monotonicMs() - slowInputs.sinceMs >= SLOW_MS_MAX) return undefined;
      return `no new alert starts: ${now} is empty, and its rule was behind`;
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
