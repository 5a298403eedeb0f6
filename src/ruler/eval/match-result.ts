/** The alerts that the result of a rule starts or continues. */
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { HiddenSamples } from "../../query/vector-service.ts";
import type { GroupPlan } from "../plan.ts";
import { adoptAlerts } from "./adopted-alerts.ts";
import { matchAlerts } from "./alert-templates.ts";
import type { Match } from "./alerts.ts";
import type { Attempt, Step } from "./attempt.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import type { RuleState } from "./rule-state.ts";

interface Result {
  readonly samples: readonly Sample[];
  /** From the queries of templates too. */
  readonly hidden: HiddenSamples;
  readonly step: Step;
}

export async function matchResult(
  deps: EvaluatorDependencies,
  plan: GroupPlan,
  state: RuleState,
  { samples, hidden, step }: Result,
  attempt: Attempt,
): Promise<readonly Match[]> {
  const { io, options } = deps;
  const { externalUrl } = options;
  const { stored, externalLabels } = plan;
  const { timeMs, signal } = attempt;
  const query = async (expr: string): Promise<readonly Sample[]> =>
    (await io.query(stored, { query: expr, timeMs, hidden }, signal)).samples;
  const matches = await matchAlerts(
    state.rule,
    samples,
    { externalLabels, externalUrl, timeMs, query },
    { clock: deps.clock, tenant: stored.tenant, signal, warnings: step.warnings },
  );
  const evaluation = { timeMs, signal, warnings: step.warnings };
  await adoptAlerts(deps, plan, state, matches, evaluation);
  signal.throwIfAborted();
  // `absent` would fire on recorded series that are only beginning again.
  const { gaps, hasInputs, alerts } = state;
  const isResuming = hasInputs && gaps.isResuming(timeMs, attempt.latestMs);
  if (timeMs === gaps.unknownMs) return alerts.continued(matches, "firing");
  return isResuming || step.lacksInput
    ? alerts.continued(matches)
    : state.startable(matches, timeMs);
}
