/** A series that is missing only because its rule is behind must not start an alert, or be replaced by a default. */
import type { Clock } from "../../base/clock.ts";
import type { GroupPlan } from "../plan.ts";
import type { Attempt } from "./attempt.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import { LOOKBACK_MS } from "./gaps.ts";
import type { Input } from "./rule-inputs.ts";
import type { RuleState } from "./rule-state.ts";

/** An input that stays too slow for its readers is worth an alert. */
const SLOW_MS_MAX = 10 * 60_000;

/** Before an evaluation. `isAfterOutage`: a slow input may not have noticed the recovery yet. */
export function noteSlowInputs(
  { gaps, rule }: RuleState,
  inputs: readonly Input[],
  { timeMs, latestMs }: Pick<Attempt, "timeMs" | "latestMs">,
  isAfterOutage: boolean,
  clock: Clock,
): void {
  // Each rule of a chain may need an interval to have samples again. An alert can wait for that.
  const afterMs = rule.kind === "alert" ? LOOKBACK_MS : 0;
  // Outside a long catch-up, a rule records what it reads, as in Prometheus. One that reads itself must not lose its series.
  const isCatchUp = latestMs - timeMs > (gaps.slowInputs ? 0 : LOOKBACK_MS);
  const applies =
    rule.kind === "alert" || (isCatchUp && !inputs.some(({ name }) => name === rule.name));
  const queries: string[] = [];
  for (const { dueMs, slowMs = isAfterOutage ? 0 : undefined, negated } of inputs) {
    if (slowMs === undefined) continue;
    const untilMs = Math.max(slowMs, dueMs < timeMs ? timeMs : 0);
    gaps.slowMs = Math.max(gaps.slowMs, untilMs);
    // The gap lasts until the input's next result.
    if (slowMs > 0) gaps.lackInput(slowMs - 1);
    if (applies && timeMs <= untilMs + afterMs) for (const query of negated) queries.push(query);
  }
  const sinceMs = gaps.slowInputs?.sinceMs ?? clock.monotonicMs();
  gaps.slowInputs = queries.length === 0 ? undefined : { queries: new Set(queries), sinceMs };
}

/** A warning, if the rule's result may be due to such a missing series. */
export async function missingInput(
  { io, clock }: EvaluatorDependencies,
  { stored, offsetMs }: GroupPlan,
  { gaps: { slowInputs } }: RuleState,
  { timeMs, signal }: Attempt,
): Promise<string | undefined> {
  if (slowInputs === undefined || clock.monotonicMs() - slowInputs.sinceMs >= SLOW_MS_MAX)
    return undefined;
  for (const query of slowInputs.queries) {
    const { samples } = await io.query(stored, { query, timeMs: timeMs - offsetMs }, signal);
    if (samples.length > 0) continue;
    return `new results are left out: ${query} is empty, and its rule was behind`;
  }
  slowInputs.sinceMs = clock.monotonicMs();
  return undefined;
}
