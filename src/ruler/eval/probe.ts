/** Tests whether storage works for a rule, without evaluating it. */
import { errorMessage } from "../../base/errors.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { GroupPlan } from "../plan.ts";
import type { Attempt, Outcome } from "./attempt.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import type { GroupWriter } from "./group-writer.ts";
import { labelsKey } from "./label-sets.ts";
import { recordedAt } from "./recorded-series.ts";
import { isTransient } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

const RECENT_MS = 15 * 60_000;

export interface Probe {
  readonly deps: EvaluatorDependencies;
  readonly group: { readonly plan: GroupPlan; readonly writer: GroupWriter };
  readonly state: RuleState;
  readonly attempt: Attempt;
  /** The rule's query at the latest evaluation time. */
  readonly query: () => Promise<unknown>;
  /** Learns which series the last owner wrote. `mustRead`: rejects if storage fails the query. */
  readonly recall: (mustRead?: boolean) => Promise<void>;
}

/** Whether the rule can be read at present. */
export async function isReadable({ deps, group, state, attempt, query }: Probe): Promise<boolean> {
  try {
    await deps.io.inTurn(group.plan.stored.tenant, attempt.signal, query, state.isQuick);
    return true;
  } catch (error) {
    attempt.signal.throwIfAborted();
    if (!isTransient(error)) return true;
    state.failUnevaluated(attempt.timeMs, errorMessage(error));
    return false;
  }
}

/** A new owner repeats the last query of a recording rule anyway. If that succeeds, a slow rule is spared another. */
async function hasRecalled({ deps, group, state, attempt, recall }: Probe): Promise<boolean> {
  const { backlog, inherited, rule } = state;
  if (rule.kind !== "record" || backlog.outage?.isInherited !== true) return false;
  // An older time may be read from blocks alone, which says nothing about the ingesters.
  if (attempt.latestMs - (inherited?.timeMs ?? -Infinity) > RECENT_MS) return false;
  return await deps.io
    .inTurn(group.plan.stored.tenant, attempt.signal, () => recall(true), state.isQuick)
    .then(
      () => true,
      () => false,
    );
}

/**
 * Whether an outage is over. Senders can only begin to deliver once writes succeed, so a rule tests
 * those too. It writes its last samples again: a new result could lack what senders hold.
 */
export async function probeOutage(probe: Probe): Promise<Outcome> {
  const { deps, group, state, attempt, recall } = probe;
  const { io, onRule } = deps;
  const { stored, offsetMs } = group.plan;
  const { signal } = attempt;
  const { outage } = state.backlog;
  const wasUnreadable = outage?.kind === "unreadable";
  if (wasUnreadable && !(await hasRecalled(probe)) && !(await isReadable(probe)))
    return "unreadable";
  const isAlert = state.rule.kind === "alert";
  const recordedMs = state.inherited ? state.inherited.timeMs - offsetMs : state.writtenMs;
  const sampleMs = isAlert ? state.alertsAtMs - offsetMs : (recordedMs ?? -Infinity);
  const unknown = wasUnreadable ? "done" : "untried";
  // An alerting rule goes on in a write outage, so its evaluations test the writes. Any write ends the last owner's.
  if (isAlert && outage?.kind === "unwritable")
    return outage.isInherited && group.writer.isWritable ? "done" : unknown;
  if (sampleMs === -Infinity) return unknown;
  const recorded = async (): Promise<Sample[]> => {
    const last = { sampleMs, rule: state.writtenBy };
    const { samples } = await recordedAt(io, stored, state, last, signal);
    if (samples.length > 0) await recall();
    return samples.filter(({ labels }) => state.series.has(labelsKey(labels)));
  };
  const rewrite = async (): Promise<Outcome> => {
    const own = isAlert ? state.alerts.stateSamples() : await recorded();
    if (own.length === 0) return unknown;
    await group.writer.append(own, sampleMs);
    return "done";
  };
  try {
    return await io.inTurn(stored.tenant, signal, rewrite, state.isQuick);
  } catch (error) {
    signal.throwIfAborted();
    // Only ingesters that work refuse a sample.
    if (!isTransient(error)) return "done";
    state.failUnevaluated(attempt.timeMs, errorMessage(error));
    onRule(state, "operator");
    return "unwritable";
  }
}
