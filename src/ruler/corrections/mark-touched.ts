/** Marks the steps that read touched times and may have been evaluated before the samples came. */

import { minOf } from "../../base/arrays.ts";
import { nameTest } from "../../storage/name-filter.ts";
import { type CircleOf, readsAhead } from "../circles.ts";
import { mayRead, maySelect } from "../eval/rule-inputs.ts";
import { isSameRule } from "../eval/rule-state.ts";
import type { PlannedRule } from "../inputs.ts";
import { type GroupPlan, tenantsReadBy } from "../plan.ts";
import { quoted } from "../rules/subject.ts";
import type { Rule } from "../rules/types.ts";
import type { Touch } from "./late-input.ts";
import type { Item, Ledger } from "./ledger.ts";
import { type Evaluation, type Read, readsBack, readsOf, timesReading } from "./rule-reads.ts";
import { clipped, type Span, stepsIn } from "./steps.ts";

export interface MarkContext {
  readonly evaluation: Evaluation;
  /** Returns the tenant's rules that write this metric name, or all of them. */
  readonly writersOf: (tenant: string, name: string | undefined) => readonly PlannedRule[];
  readonly circleOf: CircleOf;
  /** Returns the time since which the tenant's rules have been those of `writersOf`. */
  readonly rulesSinceMs: (tenant: string) => number;
  readonly nowMs: number;
}

/** A result that is later than its query offset by this much, or by two intervals, is no punctual evaluation's. */
const UNPUNCTUAL_MS = 2 * 60_000;
/** A result that is later than its query offset by this much may be a revision. */
const REVISED_MS = 5_000;
const CYCLE_RULES_MAX = 1_000;

/** Returns whether the results of other rules have made a step dirty. */
export function markTouched(
  ledger: Ledger,
  tenant: string,
  touches: readonly Touch[],
  context: MarkContext,
): boolean {
  const ofRules = touches.filter(({ kind }) => kind === "rule");
  const ofSenders = touches.filter(({ kind }) => kind !== "rule");
  const latestMs = ofSenders.reduce((most, { lateMs }) => Math.max(most, lateMs), -Infinity);
  let followsRules = false;
  for (const item of ledger.items) {
    const { plan } = item.version;
    if (!tenantsReadBy(plan).includes(tenant)) continue;
    for (const read of readsOf(plan, item.rule, context.evaluation)) {
      const mayMiss = read.fixed !== undefined || latestMs + read.aheadMs >= plan.offsetMs;
      for (const touch of mayMiss ? ofSenders : []) {
        const times = read.mayBeIn(touch.names) && missing(plan, read, touch, touch.times);
        if (!times) continue;
        ledger.mark(item, times, touch.kind === "push");
        if (touch.kind === "push" && item.version === ledger.current && read.fixed === undefined)
          ledger.noteUnknown(item, times, context.nowMs);
      }
      if (ofRules.length > 0 && markFollowers(ledger, item, tenant, read, ofRules, context))
        followsRules = true;
    }
  }
  return followsRules;
}

/** A step is evaluated no earlier than the query offset after its time. */
function missing(
  { offsetMs }: GroupPlan,
  read: Read,
  { arrivedMs, lateMs }: Touch,
  times: Span,
): Span | undefined {
  if (read.fixed === undefined && lateMs + read.aheadMs < offsetMs) return undefined;
  const lastMs = Math.min(arrivedMs, times[1] + lateMs) - offsetMs;
  const missed = clipped(timesReading(read, times), [0, lastMs]);
  return missed[0] <= missed[1] ? missed : undefined;
}

/** Every result is late by its query offset. Who wrote it follows from its time, which keeps most readers from being marked. */
function markFollowers(
  ledger: Ledger,
  item: Item,
  tenant: string,
  read: Read,
  all: readonly Touch[],
  context: MarkContext,
): boolean {
  const { plan } = item.version;
  const writers = writersRead(read, context.writersOf(tenant, read.name));
  // A backfill may be of a group that is not stored.
  const touches = all.filter(
    (one) => (writers.length > 0 || one.isBackfill) && read.mayBeIn(one.names),
  );
  let isMarked = false;
  const mark = (touch: Touch, times: Span | undefined, writer?: PlannedRule): void => {
    const missed = times && missing(plan, read, touch, times);
    if (!missed || stepsIn(plan, missed) === undefined) return;
    const reason = writer && endlessCircle(item, read, writer, context);
    if (reason === undefined)
      isMarked = ledger.mark(item, missed, touch.names !== undefined) || isMarked;
    else if (readsAhead(read) || mayBeRevision(writer!.plan, touch))
      ledger.noteSteps(item, missed, reason, context.nowMs);
  };
  for (const touch of touches)
    if (touch.isBackfill && read.name !== undefined) mark(touch, touch.times);
  const sinceMs = context.rulesSinceMs(tenant);
  for (const writer of touches.length === 0 ? [] : writers) {
    const isOwn = writer.plan.stored.id === plan.stored.id;
    if (isOwn && readsBack(plan, item.rule, context.evaluation)) continue;
    for (const touch of touches) {
      // Before a change of the rules, another group may have had this one, with other steps.
      const isCurrent = touch.times[0] >= sinceMs;
      // The ledger follows the group's own results, unless they are in the future or in a block that was not readable yet.
      if (isOwn && isCurrent && read.aheadMs <= 0 && touch.lateMs < Infinity) continue;
      const isPunctual = isCurrent && !isUnpunctual(writer.plan, touch);
      mark(touch, isPunctual ? stepsIn(writer.plan, touch.times) : touch.times, writer);
    }
  }
  return isMarked;
}

/** Hundreds of rules may write one name. Their objects are replaced when the tenant's rules change, so the first is a key for all. */
const WRITERS = new WeakMap<PlannedRule, WeakMap<Read, readonly PlannedRule[]>>();

function writersRead(read: Read, all: readonly PlannedRule[]): readonly PlannedRule[] {
  if (all[0] === undefined) return all;
  return WRITERS.getOrInsertComputed(all[0], () => new WeakMap()).getOrInsertComputed(read, () =>
    all.filter(({ rule }) => mayRead([read.matchers], rule)),
  );
}

function isUnpunctual({ offsetMs, intervalMs }: GroupPlan, { lateMs }: Touch): boolean {
  return lateMs > offsetMs + Math.max(UNPUNCTUAL_MS, 2 * intervalMs);
}

function mayBeRevision({ offsetMs }: Pick<GroupPlan, "offsetMs">, { lateMs }: Touch): boolean {
  return lateMs > offsetMs + REVISED_MS;
}

/** Marks the steps of a group's rules in a circle that read these results of another of its groups. */
export function markCircle(ledger: Ledger, writer: Item, times: Span, context: MarkContext): void {
  const { rules } = context.circleOf(ledger.current.plan) ?? {};
  for (const item of ledger.items) {
    const { plan } = item.version;
    const later = rules?.get(item.rule.name);
    if (later === undefined) continue;
    const isLater = later.some((rule) => isSameRule(rule, writer.rule));
    const bounds: Span = [isLater ? times[0] + 1 : 0, context.nowMs - plan.offsetMs];
    for (const read of readsOf(plan, item.rule, context.evaluation))
      if (!readsAhead(read) && mayRead([read.matchers], writer.rule))
        ledger.mark(item, clipped(timesReading(read, times), bounds), writer.sureMs <= times[1]);
  }
}

/** If the item and the writer would correct each other for ever, returns why. That follows the word "because". */
function endlessCircle(
  item: Item,
  read: Read,
  writer: PlannedRule,
  context: MarkContext,
): string | undefined {
  const { plan } = item.version;
  const { id, tenant } = writer.plan.stored;
  if (id === plan.stored.id || writer.rule.kind !== "record") return undefined;
  // A circle of tenants passes to a higher ID somewhere, and is cut only there.
  const isCut = readsAhead(read) || tenant > plan.stored.tenant;
  if (!isCut || !feedsBack(item, writer, context)) return undefined;
  const whose = readsAhead(read) ? "later" : `tenant ${tenant}'s`;
  return `the rule reads ${whose} results of ${quoted(writer.rule.name)}, which depend on its own`;
}

/** Tells whether the writer reads the item's results, through any recording rules. */
function feedsBack(item: Item, writer: PlannedRule, context: MarkContext): boolean {
  const { id } = item.version.plan.stored;
  const found = new Set([writer]);
  for (const { plan, rule } of found) {
    if (plan.stored.id === id && isSameRule(rule, item.rule)) return true;
    if (found.size > CYCLE_RULES_MAX) return false;
    for (const { name, matchers } of readsOf(plan, rule, context.evaluation)) {
      for (const other of tenantsReadBy(plan).flatMap((one) => context.writersOf(one, name)))
        if (maySelect([matchers], other.rule)) found.add(other);
    }
  }
  return false;
}

/** Marks old steps of the group that somebody else has written, such as a former owner that was paused. */
export function markOverwritten(ledger: Ledger, touches: readonly Touch[]): void {
  const { plan, items } = ledger.current;
  for (const touch of touches) {
    if (touch.kind !== "rule" || touch.names === undefined || !isUnpunctual(plan, touch)) continue;
    for (const { rule } of items)
      if (nameTest(rule.name)(touch.names)) ledger.markName(rule.name, touch.times, false);
  }
}

const SHARERS = new WeakMap<PlannedRule, WeakMap<Rule, readonly PlannedRule[]>>();

/** Returns the rules of other groups that may write some of this rule's series. */
export function sharersOf(
  { plan, rule }: PlannedRule,
  { writersOf }: Pick<MarkContext, "writersOf">,
): readonly PlannedRule[] {
  const all = writersOf(plan.stored.tenant, rule.name);
  if (all[0] === undefined) return all;
  const agrees = (other: Rule): boolean =>
    rule.labels.every(({ name, value }) =>
      other.labels.every((one) => one.name !== name || one.value === value),
    );
  return SHARERS.getOrInsertComputed(all[0], () => new WeakMap()).getOrInsertComputed(rule, () =>
    all.filter((one) => one.plan.stored.id !== plan.stored.id && agrees(one.rule)),
  );
}

/** Marks the steps that may repeat a revised value of another group (shared-series.ts). */
export function markShared(ledger: Ledger, touches: readonly Touch[], context: MarkContext): void {
  for (const item of ledger.items) {
    const { plan } = item.version;
    const sharers = sharersOf({ plan, rule: item.rule }, context);
    if (sharers.length === 0) continue;
    const offsetMs = minOf(sharers.map((one) => one.plan.offsetMs));
    const hasName = nameTest(item.rule.name);
    for (const touch of touches) {
      if (touch.kind !== "rule" || !mayBeRevision({ offsetMs }, touch) || !hasName(touch.names))
        continue;
      for (const { plan: other } of sharers) {
        const steps = mayBeRevision(other, touch) ? stepsIn(other, touch.times) : undefined;
        if (steps) ledger.mark(item, [steps[0] + 1, steps[1] + other.intervalMs - 1], false);
      }
    }
  }
}
