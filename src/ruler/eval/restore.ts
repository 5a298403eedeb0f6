/** Without stored state, as after a move from Mimir or Prometheus, alerts continue from ALERTS_FOR_STATE. */
import { METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { VectorRequest } from "../../query/vector-service.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredAlert } from "../store/state-format.ts";
import type { Match } from "./alerts.ts";
import { labelsKey } from "./label-sets.ts";
import { matcherText } from "./rule-inputs.ts";

export function forStateRequest(rule: Rule, plan: GroupPlan, timeMs: number): VectorRequest {
  return {
    query: `ALERTS_FOR_STATE{${matcherText("alertname", rule.name)}}`,
    timeMs: timeMs - plan.offsetMs,
    lookbackMs: Math.max(plan.lookbackMs, 2 * plan.intervalMs),
  };
}

/** Rebuilds alerts from their samples. Only those that the rule returns now count, since others may write the same name. */
export function restoredAlerts(
  forState: readonly Sample[],
  matches: readonly Match[],
  { forMs }: Rule,
  plan: GroupPlan,
  timeMs: number,
): StoredAlert[] {
  const starts = new Map(
    forState.map(({ labels, value }) => [
      labelsKey(labels.filter(({ name }) => name !== METRIC_NAME)),
      value,
    ]),
  );
  return matches.flatMap((match) => {
    const second = starts.get(labelsKey(match.labels));
    if (typeof second !== "number") return [];
    const activeAtMs = exactMs(Math.floor(second) * 1000, plan, timeMs);
    if (!(activeAtMs > 0 && activeAtMs <= timeMs)) return [];
    const firedAtMs = activeAtMs + Math.ceil(forMs / plan.intervalMs) * plan.intervalMs;
    return { ...match, activeAtMs, firedAtMs: firedAtMs <= timeMs ? firedAtMs : undefined };
  });
}

/** Recovers the milliseconds of a start time. The series has whole seconds, but this group writes only evaluation times. */
function exactMs(wholeMs: number, plan: GroupPlan, timeMs: number): number {
  return Math.max(wholeMs, evaluationTimeMs(plan, Math.min(wholeMs + 999, timeMs)));
}
