/** Without stored state, as after a move from Mimir or Prometheus, alerts continue from ALERTS_FOR_STATE. */
import { METRIC_NAME } from "../../model/labels.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredAlert } from "../store/state-format.ts";
import type { Match } from "./alerts.ts";
import { LOOKBACK_MS } from "./gaps.ts";
import { labelsKey } from "./label-sets.ts";
import { matcherText } from "./rule-inputs.ts";
import type { RuleIo } from "./rule-io.ts";

export async function adoptedAlerts(
  io: RuleIo,
  plan: GroupPlan,
  rule: Rule,
  matches: readonly Match[],
  { timeMs, signal }: { readonly timeMs: number; readonly signal: AbortSignal },
): Promise<StoredAlert[]> {
  const { stored, offsetMs, intervalMs } = plan;
  const { name, forMs } = rule;
  const request = {
    query: `ALERTS_FOR_STATE{${matcherText("alertname", name)}}`,
    timeMs: timeMs - offsetMs,
    lookbackMs: Math.max(LOOKBACK_MS, 2 * intervalMs),
    // A rule may set such a label itself.
    replicaLabels: [],
  };
  const own = { ...stored, group: { ...stored.group, sourceTenants: [] } };
  const found = await io.query(own, request, signal).catch(() => undefined);
  const seconds = new Map(
    found?.samples.map(({ labels, value }) => [
      labelsKey(labels.filter((label) => label.name !== METRIC_NAME)),
      value,
    ]),
  );
  return matches.flatMap((match) => {
    const value = seconds.get(labelsKey(match.labels));
    const wholeMs = typeof value === "number" ? Math.floor(value) * 1000 : Number.NaN;
    // The series has whole seconds. If it is ours, the exact time is an evaluation time.
    const activeAtMs = Math.max(wholeMs, evaluationTimeMs(plan, Math.min(wholeMs + 999, timeMs)));
    if (!(activeAtMs > 0 && activeAtMs <= timeMs)) return [];
    const firedAtMs = activeAtMs + Math.ceil(forMs / intervalMs) * intervalMs;
    return [{ ...match, activeAtMs, firedAtMs: firedAtMs <= timeMs ? firedAtMs : undefined }];
  });
}
