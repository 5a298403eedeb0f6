/**
 * A change of alerts is recorded before it is sent. If the bucket fails, the record is a sample that says up to which time
 * the rule's ALERTS_FOR_STATE has been sent. That series alone cannot tell: a catch-up writes it and sends nothing.
 */
import { maxOf } from "../../base/arrays.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { SENT_MARK, SENT_MARK_ID_LENGTH, SENT_MARK_LABEL } from "../../model/sent-mark.ts";
import { hashText } from "../../ring/hash-text.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { type Lookup, readWritten } from "./last-written.ts";
import type { RuleIo } from "./rule-io.ts";
import { type RuleState, ruleKey } from "./rule-state.ts";

function idOf({ stored }: GroupPlan, rule: Rule): string {
  const hash = hashText(ruleKey(rule)).toString(16).padStart(8, "0");
  return `${stored.id}_${hash}`.slice(-SENT_MARK_ID_LENGTH);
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

  /** Never rejects: alerts are sent even if nothing can record them. */
  async write(plan: GroupPlan, states: readonly RuleState[]): Promise<void> {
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
      const points = Array.from(new Set(some.map(({ rule }) => idOf(plan, rule))), (id) => ({
        labels: [
          { name: METRIC_NAME, value: SENT_MARK },
          { name: SENT_MARK_LABEL, value: id },
        ],
        value: sampleMs,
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

/** The sample time of the rule's last mark after the evaluation at `sinceMs`. -Infinity: there is none. */
export async function lastSentMs(
  lookup: Lookup,
  plan: GroupPlan,
  { rule, formerSchedule }: RuleState,
  sinceMs: number,
): Promise<number> {
  const timeMs = lookup.clock.nowMs();
  const offsetMs = Math.max(plan.offsetMs, formerSchedule?.offsetMs ?? 0);
  const lookbackMs = Math.floor(timeMs - sinceMs + offsetMs);
  if (lookbackMs <= 0) return -Infinity;
  const query = `{${METRIC_NAME}="${SENT_MARK}",${SENT_MARK_LABEL}="${idOf(plan, rule)}"}`;
  const marks = await readWritten(lookup, plan, { query, timeMs, lookbackMs });
  return maxOf(marks.map(({ value }) => Number(value)));
}
