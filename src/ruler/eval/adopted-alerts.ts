/** Without stored state, as after a move from Mimir or Prometheus, alerts continue from ALERTS_FOR_STATE. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import type { StoredAlert } from "../store/state-format.ts";
import type { Match } from "./alerts.ts";
import { LOOKBACK_MS } from "./gaps.ts";
import { labelsKey } from "./label-sets.ts";
import { matcherText } from "./rule-inputs.ts";
import { isTransient, queryOwn, type RuleIo, reasonOf } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

interface AdoptionDependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly options: { readonly forOutageToleranceMs: number };
}

/** After this, alerts start anew rather than wait for ALERTS_FOR_STATE. */
const FAILING_MS_MAX = 60_000;

interface Evaluation {
  readonly timeMs: number;
  readonly signal: AbortSignal;
  readonly warnings: string[];
}

/** Rejects if storage fails and it is worth trying again. */
export async function adoptAlerts(
  deps: AdoptionDependencies,
  plan: GroupPlan,
  state: RuleState,
  matches: readonly Match[],
  evaluation: Evaluation,
): Promise<void> {
  const { adoption, alerts, rule } = state;
  if (adoption === undefined) return;
  const { timeMs } = evaluation;
  const known = new Set(alerts.continued(matches));
  const unknown = matches.filter((match) => !known.has(match));
  // A provisional run must also learn which alerts fire that no query returns any more.
  const isNeeded = unknown.length > 0 || (adoption.isProvisional && !adoption.hasResult);
  const found = isNeeded ? await readForState(deps, plan, state, evaluation) : [];
  alerts.restore(alertsOf(found, unknown, plan, rule.forMs, timeMs));
  adoption.hasResult = true;
  // An alert that an incomplete result lacks may be in a later one.
  const mayLack = adoption.isProvisional && !state.isComplete(timeMs, plan.offsetMs, false);
  if (mayLack !== true) state.adoption = undefined;
}

/** Returns what it could read, and ends the adoption if it gives up. */
async function readForState(
  { io, clock, options }: AdoptionDependencies,
  { stored, offsetMs, intervalMs }: GroupPlan,
  state: RuleState,
  { timeMs, signal, warnings }: Evaluation,
): Promise<readonly Sample[]> {
  const { rule, adoption, run } = state;
  // The rule has written nothing while it failed.
  const failedMs = Math.max(0, timeMs - (adoption?.firstMs ?? 0));
  if (adoption === undefined || failedMs > options.forOutageToleranceMs) {
    state.adoption = undefined;
    return [];
  }
  const isWorthRetrying = (): boolean => {
    adoption.failedAtMs ??= clock.monotonicMs();
    return clock.monotonicMs() - adoption.failedAtMs < FAILING_MS_MAX;
  };
  const read = async (query: string, lookbackMs: number): Promise<readonly Sample[]> => {
    const request = { query, timeMs: timeMs - offsetMs, lookbackMs };
    const { samples, doubt } = await queryOwn(io, stored, request, signal);
    // The rule's own query may have waited for the same samples already.
    if (doubt === undefined || warnings.includes(doubt)) return samples;
    const text = `ALERTS_FOR_STATE may lack samples: ${doubt}`;
    if (isWorthRetrying()) throw new OpError("unavailable", text);
    warnings.push(`alerts may start anew, because ${text}`);
    return samples;
  };
  const name = matcherText("alertname", rule.name);
  const all = `ALERTS_FOR_STATE{${name}}`;
  const recentMs = Math.max(LOOKBACK_MS, 2 * intervalMs) + failedMs;
  let recent: readonly Sample[] | undefined;
  try {
    recent = await read(all, recentMs);
    if (adoption.isProvisional !== true || options.forOutageToleranceMs <= recentMs) return recent;
    // Not the pending ones, or the downtime would count towards `for`.
    const query = `${all} and ignoring (alertstate) ALERTS{${name}, alertstate="firing"}`;
    const firing = await read(query, options.forOutageToleranceMs);
    if (run !== undefined) run.firing ??= firing;
    return firing.concat(recent);
  } catch (error) {
    // After a timeout, the next attempt is the next evaluation.
    const isSoon = isTransient(error) || intervalMs <= FAILING_MS_MAX;
    if (isWorthRetrying() && isSoon && reasonOf(error) === "operator") throw error;
    const which = recent === undefined ? "alerts" : "alerts without a recent sample";
    warnings.push(
      `${which} start anew, because ALERTS_FOR_STATE cannot be read: ${errorMessage(error)}`,
    );
    // A limit may refuse only the second query, which fetches over twice as many series.
    if (recent === undefined || reasonOf(error) === "operator") state.adoption = undefined;
    return recent ?? [];
  }
}

/** The matches that these samples of ALERTS_FOR_STATE continue. */
export function alertsOf(
  samples: readonly Sample[],
  matches: readonly Match[],
  plan: GroupPlan,
  forMs: number,
  timeMs: number,
): StoredAlert[] {
  const { intervalMs } = plan;
  const seconds = new Map(
    samples.map(({ labels, value }) => [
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
