/** What a rule learns from storage about the work of earlier owners. */
import { METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredGroup } from "../store/source.ts";
import { BRIDGED_MS } from "./gaps.ts";
import { labelsKey } from "./label-sets.ts";
import { matcherText } from "./rule-inputs.ts";
import { queryOwn, type RuleIo } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

interface Evaluation {
  readonly timeMs: number;
  readonly latestMs: number;
  readonly signal: AbortSignal;
}

/** Selects what the rule writes. Its labels tell it from other rules with its name. */
export function selectorOf({ kind, name, labels }: Rule): string {
  const [metric, key] = kind === "record" ? ["", METRIC_NAME] : ["ALERTS_FOR_STATE", "alertname"];
  const fixed = labels.filter(
    (label) => label.name !== key && (kind === "record" || !label.value.includes("{{")),
  );
  const matchers = [{ name: key, value: name }, ...fixed];
  return `${metric}{${matchers.map((one) => matcherText(one.name, one.value)).join()}}`;
}

/** The samples of exactly this time that the rule may have written. None if the query fails. */
export function recordedAt(
  io: RuleIo,
  stored: StoredGroup,
  rule: Rule,
  sampleMs: number,
  signal: AbortSignal,
): Promise<readonly Sample[]> {
  const request = { query: selectorOf(rule), timeMs: sampleMs, lookbackMs: 1 };
  return queryOwn(io, stored, request, signal).catch(() => []);
}

/**
 * Gives `output` the values that the last owner has recorded for this time. The rule may have been
 * edited or read its own series, and ingesters may overwrite samples in the out-of-order window.
 * They are written again, because that owner's write may have reached only some replicas.
 */
export async function keepRecorded(
  io: RuleIo,
  plan: GroupPlan,
  state: RuleState,
  output: Map<string, Sample>,
  { timeMs, signal }: Evaluation,
): Promise<void> {
  if (timeMs > state.repeatsUntilMs || output.size + state.series.size === 0) return;
  const samples = await recordedAt(io, plan.stored, state.rule, timeMs - plan.offsetMs, signal);
  if (samples.length === 0) state.repeatsUntilMs = -Infinity;
  for (const sample of samples) {
    const key = labelsKey(sample.labels);
    if (output.has(key) || state.series.has(key)) output.set(key, sample);
  }
}

/**
 * After ingesters have refused samples of `timeMs` because an earlier owner has written that time or
 * a later one. That owner may have left the time out, and stopped before it could store the gap.
 */
export async function noteRefusedGap(
  io: RuleIo,
  plan: GroupPlan,
  { rule, series, gaps }: RuleState,
  { timeMs, latestMs, signal }: Evaluation,
): Promise<void> {
  if (timeMs >= latestMs) return;
  const query = selectorOf(rule);
  const request = { query, timeMs: timeMs - plan.offsetMs, lookbackMs: BRIDGED_MS };
  const samples = await queryOwn(io, plan.stored, request, signal).catch(() => []);
  const stored = new Set(samples.map(({ labels }) => labelsKey(labels)));
  if (series.keys().every((key) => stored.has(key))) return;
  gaps.leaveOut(timeMs - BRIDGED_MS, timeMs, plan.intervalMs);
}
