/**
 * A change of alerts is recorded before it is sent. If the bucket fails, the record is a sample that says up to which time
 * the rule's ALERTS_FOR_STATE has been sent. That series alone cannot tell: a catch-up writes it and sends nothing.
 */

import { minOf } from "../../base/arrays.ts";
import { labelValue, METRIC_NAME } from "../../model/labels.ts";
import { SENT_MARK, SENT_MARK_ID_LENGTH, SENT_MARK_LABEL } from "../../model/sent-mark.ts";
import { hashText } from "../../ring/hash-text.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { nameIdOf } from "../store/source.ts";
import { type Lookup, readWritten } from "./last-written.ts";
import type { RuleIo } from "./rule-io.ts";
import { type RuleState, ruleKey } from "./rule-state.ts";

const LOOKBACK_STEP_MS = 5 * 60_000;

function idOf({ stored }: GroupPlan, rule: Rule): string {
  const hash = hashText(ruleKey(rule)).toString(16).padStart(8, "0");
  return `${nameIdOf(stored.id)}_${hash}`.slice(-SENT_MARK_ID_LENGTH);
}

export class SentMarks {
  readonly #io: RuleIo;
  /** The last mark of each rule since the alerts were stored. */
  #marked: WeakMap<RuleState, number> | undefined;

  constructor(io: RuleIo) {
    this.#io = io;
  }

  /** The bucket has the alerts again. */
  clear(): void {
    this.#marked = undefined;
  }

  /**
   * Never rejects: alerts are sent even if nothing can record them. `hasSuccessor`: no evaluation counts as complete,
   * because the rules of that group may read series that this one does not record.
   */
  async write(plan: GroupPlan, states: readonly RuleState[], hasSuccessor: boolean): Promise<void> {
    const marked = (this.#marked ??= new WeakMap());
    const due = states.filter(
      (one) =>
        !one.backlog.isInPast &&
        one.lastSampleMs > 0 &&
        one.lastSampleMs !== marked.get(one) &&
        // A notification must not wait for a second write to fail.
        one.backlog.outage?.kind !== "unwritable" &&
        (marked.has(one) || one.alerts.stored.length > 0),
    );
    for (const [sampleMs, some] of Map.groupBy(due, ({ lastSampleMs }) => lastSampleMs)) {
      const byId = Map.groupBy(some, ({ rule }) => idOf(plan, rule));
      const points = Array.from(byId, ([id, same]) => ({
        labels: [
          { name: METRIC_NAME, value: SENT_MARK },
          { name: SENT_MARK_LABEL, value: id },
        ],
        value:
          !hasSuccessor && same.every((one) => one.completeAtMs - plan.offsetMs === sampleMs)
            ? sampleMs
            : -sampleMs,
      }));
      try {
        await this.#io.write(plan.stored.tenant, points, sampleMs);
        for (const one of some) marked.set(one, sampleMs);
      } catch {
        // It counts as a failed write of the ruler, and the next evaluation tries again.
      }
    }
  }
}

export interface SentMark {
  readonly sampleMs: number;
  /** That evaluation held no alert. */
  readonly isComplete: boolean;
}

/** Whether an earlier owner's alerts count only up to a mark. Those that it stored have none. */
export function needsMark({ recallSinceMs, isStateReplaced, run }: RuleState): boolean {
  return recallSinceMs !== undefined && !isStateReplaced && run?.hasStored !== false;
}

function afterMs(plan: GroupPlan, { recallSinceMs = Infinity, formerSchedule }: RuleState): number {
  return recallSinceMs - Math.max(plan.offsetMs, formerSchedule?.offsetMs ?? 0);
}

/** How far back the marks of these rules may lie, rounded up so that groups can share a query. */
export function marksLookbackMs(
  plan: GroupPlan,
  states: readonly RuleState[],
  nowMs: number,
): number {
  const ageMs = nowMs - minOf(states.map((one) => afterMs(plan, one)));
  return Math.max(1, Math.ceil(ageMs / LOOKBACK_STEP_MS)) * LOOKBACK_STEP_MS;
}

/** The last value of each mark, by its id. */
export type Marks = ReadonlyMap<string, number>;

/** Those of the whole tenant, or of `rule` alone. */
export async function readMarks(
  lookup: Lookup,
  plan: GroupPlan,
  lookbackMs: number,
  rule?: Rule,
): Promise<Marks> {
  const matcher = rule === undefined ? "" : `,${SENT_MARK_LABEL}="${idOf(plan, rule)}"`;
  const query = `{${METRIC_NAME}="${SENT_MARK}"${matcher}}`;
  const samples = await readWritten(lookup, plan, {
    query,
    timeMs: lookup.clock.nowMs(),
    lookbackMs,
  });
  return new Map(
    samples.map(({ labels, value }) => [labelValue(labels, SENT_MARK_LABEL), Number(value)]),
  );
}

/** Undefined unless the rule has one after its `recallSinceMs`. */
export function markOf(marks: Marks, plan: GroupPlan, state: RuleState): SentMark | undefined {
  const value = marks.get(idOf(plan, state.rule)) ?? Number.NaN;
  const sampleMs = Math.abs(value);
  return sampleMs > afterMs(plan, state) ? { sampleMs, isComplete: value > 0 } : undefined;
}

export async function readMark(
  lookup: Lookup,
  plan: GroupPlan,
  state: RuleState,
): Promise<SentMark | undefined> {
  const lookbackMs = Math.ceil(lookup.clock.nowMs() - afterMs(plan, state));
  if (lookbackMs <= 0) return undefined;
  return markOf(await readMarks(lookup, plan, lookbackMs, state.rule), plan, state);
}
