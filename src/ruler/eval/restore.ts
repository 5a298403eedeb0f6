/** Without stored state, as after a move from Mimir or Prometheus, alerts continue from ALERTS_FOR_STATE. */
import type { Work } from "../../base/work.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { VectorRequest } from "../../query/vector-service.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredAlert } from "../store/state-format.ts";
import type { Match } from "./alerts.ts";
import { labelsKey } from "./label-sets.ts";
import { ITEMS_PER_STEP } from "./pace.ts";
import { matcherText } from "./rule-inputs.ts";

export function forStateRequest(rule: Rule, plan: GroupPlan, timeMs: number): VectorRequest {
  return {
    query: `ALERTS_FOR_STATE{${matcherText("alertname", rule.name)}}`,
    timeMs: timeMs - plan.offsetMs,
    lookbackMs: Math.max(plan.lookbackMs, 2 * plan.intervalMs),
  };
}

/** Rebuilds alerts from their samples. Only those that the rule returns now count, since others may write the same name. */
export function* restoredAlerts(
  forState: readonly Sample[],
  matches: readonly Match[],
  { forMs }: Rule,
  plan: GroupPlan,
  timeMs: number,
): Work<Map<string, StoredAlert>> {
  const starts = new Map<string, Sample["value"]>();
  let count = 0;
  for (const { labels, value } of forState) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    starts.set(labelsKey(labels.filter(({ name }) => name !== METRIC_NAME)), value);
  }
  const restored = new Map<string, StoredAlert>();
  for (const match of matches) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    const key = labelsKey(match.labels);
    const second = starts.get(key);
    if (typeof second !== "number") continue;
    const activeAtMs = exactMs(Math.floor(second) * 1000, plan, timeMs);
    if (!(activeAtMs > 0 && activeAtMs <= timeMs)) continue;
    const firedAtMs = activeAtMs + Math.ceil(forMs / plan.intervalMs) * plan.intervalMs;
    const fired = firedAtMs <= timeMs ? firedAtMs : undefined;
    restored.set(key, { ...match, activeAtMs, firedAtMs: fired });
  }
  return restored;
}

/** Recovers the milliseconds of a start time. The series has whole seconds, but this group writes only evaluation times. */
function exactMs(wholeMs: number, plan: GroupPlan, timeMs: number): number {
  return Math.max(wholeMs, evaluationTimeMs(plan, Math.min(wholeMs + 999, timeMs)));
}
