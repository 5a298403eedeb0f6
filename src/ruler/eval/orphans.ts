/** The series that a group's rules leave behind when they are removed, until its next evaluation. */
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { mayWrite } from "./recorded-series.ts";
import type { Removed } from "./removed.ts";
import { type RuleState, ruleKey } from "./rule-state.ts";

interface OtherRules {
  readonly exists?: (rule: Rule, plan: GroupPlan) => boolean;
  readonly namesakesOf?: (rule: Rule, plan: GroupPlan) => readonly Rule[];
}

export function remainsOf(
  states: readonly RuleState[],
  plan: GroupPlan,
  writtenMs: number,
): Removed {
  // The group may stop while it repeats times. A marker must not replace a sample of the last owner.
  const lastSampleMs = states
    .filter(({ rule, series }) => rule.kind === "record" && series.size > 0)
    .reduce((most, one) => Math.max(most, one.repeatsUntilMs - plan.offsetMs), writtenMs);
  const rules = states.map(({ rule, series }) => ({ rule, series: [...series.values()] }));
  return { plan, rules, lastSampleMs, markerMs: lastSampleMs + plan.intervalMs };
}

export class Orphans {
  readonly #removed: Removed[] = [];
  readonly #edits = new Map<RuleState, { readonly was: Rule; readonly remains: Removed }>();

  /** For a group that stops. A rule with new labels will then not end its old series itself. */
  get all(): readonly Removed[] {
    const relabelled = [...this.#edits].filter(
      ([{ rule }, { was }]) => ruleKey(rule) !== ruleKey(was),
    );
    return this.#removed.concat(relabelled.map(([, { remains }]) => remains));
  }

  /** `edited`: with the rule that each was before. */
  add(
    removed: readonly RuleState[],
    edited: ReadonlyMap<RuleState, Rule>,
    remains: (states: readonly RuleState[]) => Removed,
  ): void {
    if (removed.length > 0) this.#removed.push(remains(removed));
    for (const state of removed) this.#edits.delete(state);
    for (const [state, was] of edited) {
      state.lastSampleMs = 0;
      if (!this.#edits.has(state)) this.#edits.set(state, { was, remains: remains([state]) });
    }
  }

  /**
   * Before an evaluation. An edited rule ends its old series itself, unless it has in fact moved out
   * and another in, or it has new labels and another rule may continue the series. Never both it and
   * the group: the group's marker could replace a sample that the rule makes up.
   */
  addEdited(plan: GroupPlan, { exists, namesakesOf }: OtherRules): void {
    const { offsetMs } = plan;
    for (const [state, { was, remains }] of this.#edits) {
      const { owedMs = Infinity } = state.backlog;
      // One that is behind cannot leave them to the group's marker, which would come too late.
      const isBehind = owedMs - remains.plan.offsetMs <= remains.lastSampleMs;
      const mayLeave = !isBehind && ruleKey(was) !== ruleKey(state.rule);
      const heirs = mayLeave ? namesakesOf?.(state.rule, plan) : [];
      const hasMoved =
        exists?.(was, remains.plan) === true ||
        heirs?.some((one) => state.series.values().some((labels) => mayWrite(one, labels))) ===
          true;
      // Nor may it end those of the last owner, which it has yet to learn.
      if (state.inherited && (hasMoved || offsetMs > remains.plan.offsetMs))
        state.writtenBy = state.rule;
      if (!hasMoved) continue;
      this.#removed.push(remains);
      state.series = new Map();
    }
    this.#edits.clear();
  }

  /** After an evaluation. Its time is that of the markers, unless a longer offset has taken the group back. */
  take(sampleMs: number): Removed[] {
    return this.#removed
      .splice(0)
      .map((one) => (sampleMs > one.lastSampleMs ? { ...one, markerMs: sampleMs } : one));
  }
}
