/** Without stored state, as after a move from Mimir or Prometheus, alerts continue from ALERTS_FOR_STATE. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { evaluationTimeMs, type GroupPlan, planAt } from "../plan.ts";
import type { StoredAlert } from "../store/state-format.ts";
import { type Match, UNCONFIRMED } from "./alerts.ts";
import { LOOKBACK_MS } from "./gaps.ts";
import { labelsKey } from "./label-sets.ts";
import { keyWithoutName } from "./last-written.ts";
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
  const { adoption, alerts } = state;
  if (adoption === undefined) return;
  const { timeMs } = evaluation;
  const known = new Set(alerts.continued(matches));
  const unknown = matches.filter((match) => !known.has(match));
  const found = unknown.length > 0 ? await readForState(deps, plan, state, evaluation) : [];
  const adopted = alertsOf(found, unknown, plan, state, timeMs);
  // This result confirms them, unless it is of a long catch-up. Only another program has sent all that it wrote.
  for (const one of state.inherited ? adopted : [])
    if (one.firedAtMs !== undefined) one.expiresAtMs = UNCONFIRMED;
  alerts.restore(adopted);
  // An alert that an incomplete result lacks may be in a later one.
  const mayLack = adoption.isProvisional && !state.isComplete(timeMs, false);
  if (mayLack !== true) state.adoption = undefined;
}

/** Returns what it could read, and ends the adoption if it gives up. */
async function readForState(
  { io, clock, options }: AdoptionDependencies,
  plan: GroupPlan,
  state: RuleState,
  { timeMs, signal, warnings }: Evaluation,
): Promise<readonly Sample[]> {
  const { rule, adoption } = state;
  // The rule has written nothing while it failed.
  const failedMs = Math.max(0, timeMs - (adoption?.firstMs ?? 0));
  if (adoption === undefined || failedMs > options.forOutageToleranceMs) {
    state.adoption = undefined;
    return [];
  }
  const query = `ALERTS_FOR_STATE{${matcherText("alertname", rule.name)}}`;
  const lookbackMs = recentMsOf(plan) + failedMs;
  try {
    const request = { query, timeMs: timeMs - plan.offsetMs, lookbackMs };
    const { samples, doubt } = await queryOwn(io, plan.stored, request, signal);
    // The rule's own query may have waited for the same samples already.
    if (doubt === undefined || warnings.includes(doubt)) return samples;
    const text = `ALERTS_FOR_STATE may lack samples: ${doubt}`;
    if (isWorthRetrying(state, clock)) throw new OpError("unavailable", text);
    warnings.push(`alerts may start anew, because ${text}`);
    return samples;
  } catch (error) {
    // After a timeout, the next attempt is the next evaluation.
    const isSoon = isTransient(error) || plan.intervalMs <= FAILING_MS_MAX;
    if (isWorthRetrying(state, clock) && isSoon && reasonOf(error) === "operator") throw error;
    warnings.push(
      `alerts start anew, because ALERTS_FOR_STATE cannot be read: ${errorMessage(error)}`,
    );
    state.adoption = undefined;
    return [];
  }
}

/** After storage has failed a query for ALERTS_FOR_STATE. */
export function isWorthRetrying({ adoption }: RuleState, clock: Clock): boolean {
  if (adoption === undefined) return false;
  adoption.failedAtMs ??= clock.monotonicMs();
  return clock.monotonicMs() - adoption.failedAtMs < FAILING_MS_MAX;
}

/** A sample of ALERTS_FOR_STATE that is younger than this shows no downtime. */
export function recentMsOf({ intervalMs }: GroupPlan): number {
  return Math.max(LOOKBACK_MS, 2 * intervalMs);
}

/** By a sample of ALERTS_FOR_STATE at `timeMs`. NaN if it has no number. */
export function activeAtOf({ value }: Sample, plan: GroupPlan, timeMs: number): number {
  const wholeMs = typeof value === "number" ? Math.floor(value) * 1000 : Number.NaN;
  // The series has whole seconds. If it is ours, the rest is that of the phase, which is the same
  // for all intervals of whole seconds.
  const exactMs = wholeMs + (plan.phaseMs % 1000);
  if (plan.intervalMs % 1000 === 0) return exactMs <= timeMs ? exactMs : wholeMs;
  return Math.max(wholeMs, evaluationTimeMs(plan, Math.min(wholeMs + 999, timeMs)));
}

/** The matches that these samples of ALERTS_FOR_STATE continue. */
export function alertsOf(
  samples: readonly Sample[],
  matches: readonly Match[],
  plan: GroupPlan,
  { rule, formerSchedule }: Pick<RuleState, "rule" | "formerSchedule">,
  timeMs: number,
): StoredAlert[] {
  const starts = new Map(
    samples.map((one) => [keyWithoutName(one.labels), activeAtOf(one, plan, timeMs)]),
  );
  return matches.flatMap((match) => {
    const activeAtMs = starts.get(labelsKey(match.labels)) ?? Number.NaN;
    if (!(activeAtMs > 0 && activeAtMs <= timeMs)) return [];
    const { intervalMs } = planAt(plan, formerSchedule, activeAtMs);
    const firedAtMs = activeAtMs + Math.ceil(rule.forMs / intervalMs) * intervalMs;
    return [{ ...match, activeAtMs, firedAtMs: firedAtMs <= timeMs ? firedAtMs : undefined }];
  });
}
