/** What a recording rule learns from storage about the work of earlier owners. */
import { METRIC_NAME } from "../../model/labels.ts";
import type { GroupPlan } from "../plan.ts";
import { BRIDGED_MS } from "./gaps.ts";
import { labelsKey } from "./label-sets.ts";
import { matcherText } from "./rule-inputs.ts";
import { queryOwn, type RuleIo } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

/**
 * After ingesters have refused samples of `timeMs` because an earlier owner has written that time or
 * a later one. That owner may have left the time out, and stopped before it could store the gap.
 */
export async function noteRefusedGap(
  io: RuleIo,
  plan: GroupPlan,
  { rule, series, gaps }: RuleState,
  { timeMs, signal }: { readonly timeMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const query = `{${matcherText(METRIC_NAME, rule.name)}}`;
  const request = { query, timeMs: timeMs - plan.offsetMs, lookbackMs: BRIDGED_MS };
  const samples = await queryOwn(io, plan.stored, request, signal).catch(() => []);
  const stored = new Set(samples.map(({ labels }) => labelsKey(labels)));
  if (series.keys().every((key) => stored.has(key))) return;
  gaps.leaveOut(timeMs - BRIDGED_MS, timeMs, plan.intervalMs);
}
