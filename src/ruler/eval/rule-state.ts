/** One rule of a running group, and how its state carries over an edit. */
import type { Work } from "../../base/work.ts";
import type { Labels } from "../../model/labels.ts";
import { recordedBytes, textLength } from "../memory.ts";
import type { Rule } from "../rules/types.ts";
import { type Alerts, bytesOfAlerts, NO_ALERTS } from "./alerts.ts";
import { labelsKey } from "./label-sets.ts";
import { ITEMS_PER_STEP } from "./pace.ts";

export interface Outcome {
  readonly timeMs: number;
  readonly durationMs: number;
  readonly samples: number;
  /** Undefined if the query failed. */
  readonly fetchedSeries: number | undefined;
  readonly warnings: readonly string[];
  readonly error: string | undefined;
}

const QUICK_MS = 1_000;
/** A first evaluation after a takeover also repeats the last owner's query. */
export const FIRST_QUICK_MS: number = 2 * QUICK_MS;

export class RuleState {
  /** Its labels include the group's. */
  rule: Rule;
  /** It skips times up to this one, so that repeating a time changes nothing. */
  doneMs = -Infinity;
  alerts: Alerts = NO_ALERTS;
  /** The time of the result that its alerts reflect. The outage tolerance counts from it. */
  alertsAtMs = -Infinity;
  /** While a downtime is made up. Senders may have been down too, so a gap in their samples interrupts none of these. */
  beforeDowntime: Alerts["active"] | undefined;
  /** After a failure that is the rule's own, its alerts are not sent and expire, as in Prometheus. */
  isMuted = false;
  /** Its next result continues the alerts in ALERTS_FOR_STATE. */
  needsRestore = false;
  /** The series that need a stale marker when a result lacks them, by `labelsKey`. */
  series: ReadonlyMap<string, Labels> = new Map();
  /** The alerts whose series were last written. Those series count as if they were in `series`. */
  writtenAlerts: Alerts["active"] = NO_ALERTS.active;
  /** What its alerts and series take in the process's account. */
  memoryBytes = 0;
  /** The latest sample time that it has written. */
  writtenMs = -Infinity;
  /** The last evaluation of the last owner, until `series` has its result. */
  inherited: { readonly sampleMs: number; readonly limit: number } | undefined;
  /** Storage fails this rule but serves others, so the group does not wait for it. */
  failsAlone = false;
  /** Undefined before the first evaluation. */
  last: Outcome | undefined;

  constructor(rule: Rule) {
    this.rule = rule;
  }

  /** Undefined before the first evaluation. A failure says nothing of how long a success takes. */
  get isQuick(): boolean | undefined {
    const { last } = this;
    return last && last.error === undefined && last.durationMs < QUICK_MS;
  }
}

export function* bytesOfState({ alerts, series }: RuleState): Work<number> {
  let [bytes, count] = [yield* bytesOfAlerts(alerts), 0];
  for (const labels of series.values()) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    bytes += recordedBytes(textLength(labels));
  }
  return bytes;
}

/** State carries over between rules with the same key. */
function ruleKey({ kind, name, labels }: Pick<Rule, "kind" | "name" | "labels">): string {
  return `${kind}:${name.length}:${name}:${labelsKey(labels)}`;
}

/** Tells whether two rules have the same kind, name and labels, so that one continues the other. */
export function isSameRule(left: Rule, right: Rule): boolean {
  return ruleKey(left) === ruleKey(right);
}

/** State that was stored without its expression has none. */
type Identity = Pick<Rule, "kind" | "name" | "labels"> & { readonly expr?: string | undefined };

function exactKey(rule: Identity): string {
  return JSON.stringify([ruleKey(rule), rule.expr]);
}

/**
 * What each rule continues. Of rules with the same key, an unchanged one keeps its own, and the
 * others take the rest in order.
 */
export function predecessors<Item>(
  rules: readonly Rule[],
  before: readonly Item[],
  ruleOf: (item: Item) => Identity,
): (Item | undefined)[] {
  const exact = Map.groupBy(before, (item) => exactKey(ruleOf(item)));
  const kept = rules.map((rule) => exact.get(exactKey(rule))?.shift());
  const taken = new Set(kept);
  const rest = Map.groupBy(
    before.filter((item) => !taken.has(item)),
    (item) => ruleKey(ruleOf(item)),
  );
  return rules.map((rule, at) => kept[at] ?? rest.get(ruleKey(rule))?.shift());
}

export function carryOver(
  before: readonly RuleState[],
  rules: readonly Rule[],
  hasOtherSources: boolean,
): { states: RuleState[]; removed: RuleState[]; edited: Map<RuleState, Rule> } {
  const continued = predecessors(rules, before, ({ rule }) => rule);
  // With new labels, a recording rule ends its old series as the new ones begin.
  const relabelled = Map.groupBy(
    [...new Set(before).difference(new Set(continued))].filter(
      ({ rule }) => rule.kind === "record",
    ),
    ({ rule }) => rule.name,
  );
  /** With what they were before. */
  const edited = new Map<RuleState, Rule>();
  const states = rules.map((rule, at) => {
    const state =
      continued[at] ?? (rule.kind === "record" ? relabelled.get(rule.name)?.shift() : undefined);
    if (state === undefined) return new RuleState(rule);
    if (hasOtherSources || exactKey(state.rule) !== exactKey(rule)) edited.set(state, state.rule);
    state.rule = rule;
    return state;
  });
  return { states, removed: [...new Set(before).difference(new Set(states))], edited };
}
