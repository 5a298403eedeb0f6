/** When a rule waits for the rules whose series it reads, and which gaps it gets from them. */
import type { Clock } from "../../base/clock.ts";
import { quoteGo } from "../../promql/syntax/go-text.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { missedDepth, noteCatchUp } from "./missed-inputs.ts";
import { type InputRulesOf, type InputsOf, readsFrom } from "./rule-inputs.ts";
import type { RuleState } from "./rule-state.ts";
import { noteSlowInputs } from "./slow-inputs.ts";

interface Dependencies {
  readonly clock: Clock;
  readonly options: { readonly forGracePeriodMs: number };
  readonly inputsOf?: InputsOf;
  readonly checkInputs?: (...call: Parameters<InputsOf>) => Promise<void>;
  readonly inputRulesOf?: InputRulesOf;
}

interface Group {
  readonly plan: GroupPlan;
  readonly rules: readonly RuleState[];
}

interface Evaluation {
  readonly timeMs: number;
  readonly latestMs: number;
  readonly isOverdue?: boolean;
}

/**
 * An input that leaves its group makes up nothing, and no group reports that gap. One that is gone
 * for good leaves none for a reader that is on time.
 */
export function noteLeftInputs(
  { inputRulesOf }: Dependencies,
  plan: GroupPlan,
  state: RuleState,
  { timeMs, latestMs }: Evaluation,
): void {
  const before = state.inputRules ?? inputRulesOf?.(state.rule, plan, timeMs) ?? [];
  state.inputRules = inputRulesOf?.(state.rule, plan, Infinity) ?? [];
  if (before.length === 0) return;
  const present = new Map(state.inputRules.map(({ groupId, names }) => [groupId, names]));
  for (const { groupId, names, lagMs } of before) {
    const left = lostNames(names, present.get(groupId) ?? []);
    if (left.size === 0) continue;
    const hasMoved = state.inputRules.some(
      (one) => one.groupId !== groupId && one.names.some((name) => left.has(name)),
    );
    if (hasMoved || timeMs < latestMs) state.gaps.lackInput(latestMs + Math.max(0, lagMs));
  }
}

/** Those that fewer rules have than before. */
function lostNames(before: readonly string[], after: readonly string[]): Set<string> {
  if (before === after) return new Set();
  const kept = Map.groupBy(after, (name) => name);
  return new Set(before.filter((name) => kept.get(name)?.pop() === undefined));
}

export function isLateAt({ timeMs, latestMs, isOverdue }: Evaluation): boolean {
  return timeMs < latestMs || isOverdue === true;
}

/** Before `inputVerdict`. */
export async function checkInputs(
  deps: Dependencies,
  plan: GroupPlan,
  { rule }: RuleState,
  evaluation: Evaluation,
): Promise<void> {
  await deps.checkInputs?.(rule, plan, { timeMs: evaluation.timeMs, isLate: isLateAt(evaluation) });
}

/**
 * A rule would see old samples of an earlier rule that is held, or none. The same goes for any
 * other input that is behind. No rule waits for one that is as far on, so none wait for each
 * other. A rule that goes on inherits the gaps of its inputs, and may miss the time with them.
 */
export function inputVerdict(
  { clock, options, inputsOf }: Dependencies,
  { plan, rules }: Group,
  state: RuleState,
  evaluation: Evaluation,
  held: ReadonlySet<RuleState>,
): "waits" | "missed" | "ready" {
  const { backlog, gaps } = state;
  const { timeMs, latestMs } = evaluation;
  const isLate = isLateAt(evaluation);
  const isRead = (rule: Rule): boolean => readsFrom(state.rule, rule, plan.limits);
  const earlier = held.size === 0 ? [] : rules.slice(0, rules.indexOf(state));
  const own = earlier.find(
    (one) => held.has(one) && (one.backlog.owedMs ?? 0) <= timeMs && isRead(one.rule),
  );
  const inputs = own === undefined ? (inputsOf?.(state.rule, plan, { timeMs, isLate }) ?? []) : [];
  const behind = inputs.filter(({ owedMs }) => owedMs < timeMs);
  // Or an input that stays behind would delay every evaluation.
  const hasGivenUp = !isLate && gaps.inputMs >= timeMs - plan.intervalMs;
  const isAfterOutage = backlog.hasJustRecovered(clock, options.forGracePeriodMs);
  const awaited = behind.filter(({ pauseMs }) => !hasGivenUp || (isAfterOutage && pauseMs > 0));
  const input = own?.rule ?? backlog.awaitedOf(awaited, clock, options.forGracePeriodMs);
  if (input === undefined) {
    if (behind.some(({ dueMs }) => dueMs < timeMs)) gaps.lackInput(timeMs);
    for (const { missedMs } of inputs) gaps.lackInput(missedMs);
    const isCatchUp = inputs.length > 0 && noteCatchUp(state, timeMs, clock);
    noteSlowInputs(state, inputs, { timeMs, isAfterOutage, isCatchUp }, plan, clock);
    state.hasInputs = inputs.length > 0;
    // Groups that read each other are slower while they wait, so a new wait would keep them behind.
    const mayBeCycle = gaps.affect(timeMs) && inputs.some(({ hasInputs }) => hasInputs === true);
    const isStillLate = mayBeCycle && clock.nowMs() >= timeMs + plan.intervalMs;
    if (timeMs >= latestMs && !isStillLate) backlog.endCatchUp();
    const depth = isCatchUp ? missedDepth(state, inputs, timeMs) : undefined;
    if (depth === undefined) return "ready";
    if (state.rule.kind === "alert") {
      // Alerts of the present must not wait for a slow input.
      if (timeMs < latestMs) gaps.noteUnknown(timeMs, plan.intervalMs, depth);
      return "ready";
    }
    // One that reads itself must not lose its series.
    if (isRead(state.rule) && inputs.some(({ name }) => name === state.rule.name)) return "ready";
    gaps.skip(timeMs, timeMs, plan.intervalMs, depth);
    return "missed";
  }
  if (own !== undefined) backlog.waitFor(own.backlog);
  if (own !== undefined) state.hasFailed = own.hasFailed;
  const error = `waits for ${quoteGo(input.name)}, which has evaluations to make up`;
  state.failUnevaluated(timeMs, error);
  return "waits";
}
