/** Without stored state, as after a move from Mimir or Prometheus, alerts continue from ALERTS_FOR_STATE. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage } from "../../base/errors.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import type { StoredAlert } from "../store/state-format.ts";
import type { Match } from "./alerts.ts";
import { LOOKBACK_MS } from "./gaps.ts";
import { labelsKey } from "./label-sets.ts";
import { matcherText } from "./rule-inputs.ts";
import { isTransient, type RuleIo, reasonOf } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

interface AdoptionDependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly options: { readonly forOutageToleranceMs: number };
}

/** After this, alerts start anew rather than wait for ALERTS_FOR_STATE. */
const FAILING_MS_MAX = 60_000;

/** Rejects if storage fails and it is worth trying again. */
export async function adoptedAlerts(
  { io, clock, options }: AdoptionDependencies,
  plan: GroupPlan,
  { rule, adoption }: RuleState,
  matches: readonly Match[],
  { timeMs, signal, warnings }: { timeMs: number; signal: AbortSignal; warnings: string[] },
): Promise<StoredAlert[]> {
  if (adoption === undefined || matches.length === 0) return [];
  // The rule has written nothing while it failed.
  const failedMs = Math.max(0, timeMs - adoption.firstMs);
  if (failedMs > options.forOutageToleranceMs) return [];
  const { stored, offsetMs, intervalMs } = plan;
  const { name, forMs } = rule;
  const request = {
    query: `ALERTS_FOR_STATE{${matcherText("alertname", name)}}`,
    timeMs: timeMs - offsetMs,
    lookbackMs: Math.max(LOOKBACK_MS, 2 * intervalMs) + failedMs,
    // A rule may set such a label itself.
    replicaLabels: [],
  };
  const own = { ...stored, group: { ...stored.group, sourceTenants: [] } };
  const found = await io.query(own, request, signal).catch((error: unknown) => {
    adoption.failedAtMs ??= clock.monotonicMs();
    const isRecent = clock.monotonicMs() - adoption.failedAtMs < FAILING_MS_MAX;
    // After a timeout, the next attempt is the next evaluation.
    const isSoon = isTransient(error) || intervalMs <= FAILING_MS_MAX;
    if (isRecent && isSoon && reasonOf(error) === "operator") throw error;
    warnings.push(
      `alerts start anew, because ALERTS_FOR_STATE cannot be read: ${errorMessage(error)}`,
    );
    return undefined;
  });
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
