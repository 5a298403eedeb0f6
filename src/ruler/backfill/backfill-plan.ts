/** Which rules a backfill evaluates, in which order, and at which times. */

import { createHash } from "node:crypto";
import { formatDuration, parseDurationMs } from "../../base/duration.ts";
import { OpError } from "../../base/errors.ts";
import { timeText } from "../../base/time-text.ts";
import { parseTimeMs } from "../../http/time-parameter.ts";
import { maySelect, selectorsOf } from "../eval/rule-inputs.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import { quoted } from "../rules/subject.ts";
import type { Rule } from "../rules/types.ts";
import { nameIdOf } from "../store/source.ts";
import type { BackfillRequest, Cursor } from "./protocol.ts";

/** Three years at one a second. */
export const EVALUATIONS_MAX = 100_000_000;

export type Passes = readonly (readonly Rule[])[];

export function refusal(message: string): OpError {
  return new OpError("backfill-refused", message);
}

/** A doubt is a refusal unless the request accepts it. Returns the warnings. */
export function accepted(doubt: string | undefined, isAllowed: boolean): string[] {
  if (doubt === undefined) return [];
  if (isAllowed) return [`results may be missing or inexact: ${doubt}`];
  throw refusal(
    `${doubt}; start later, or accept such results with --allow-expired (allow_expired)`,
  );
}

/**
 * Each pass covers the whole range, and a rule comes in a later pass than the rules that it reads.
 * `names`: empty for all recording rules.
 */
export function passesOf(plan: GroupPlan, names: readonly string[]): Passes {
  const recording = plan.rules.filter(({ kind }) => kind === "record");
  const unknown = names.find((name) => !recording.some((rule) => rule.name === name));
  if (unknown !== undefined) throw refusal(`the group has no recording rule ${quoted(unknown)}`);
  const rules = recording.filter(({ name }) => names.length === 0 || names.includes(name));
  if (rules.length === 0) throw refusal("the group has no recording rules");
  const { tenant, group } = plan.stored;
  if (group.sourceTenants.length > 0 && !group.sourceTenants.includes(tenant)) return [rules];
  const passes: Rule[][] = [];
  for (const [at, rule] of rules.entries()) {
    const selectors = selectorsOf(rule, plan.limits);
    const isRead = (other: Rule): boolean => maySelect(selectors, other);
    // Live, it would see that rule's previous evaluation, which a pass has not stored yet.
    const later = rules.slice(at).find(isRead);
    if (later === rule) {
      throw refusal(
        `rule ${quoted(rule.name)} may read its own results, so it cannot be backfilled`,
      );
    }
    if (later !== undefined) {
      throw refusal(
        `rule ${quoted(rule.name)} may read the later rule ${quoted(later.name)}; move that one before it, or backfill them one after the other`,
      );
    }
    (passes[passes.findLastIndex((pass) => pass.some(isRead)) + 1] ??= []).push(rule);
  }
  return passes;
}

export function digestOf(plan: GroupPlan, passes: Passes): string {
  const { stored, intervalMs, phaseMs, offsetMs, limit } = plan;
  const rules = passes.map((pass) => pass.map(({ name, expr, labels }) => [name, expr, labels]));
  const { id, group } = stored;
  const parts = [nameIdOf(id), group.sourceTenants, intervalMs, phaseMs, offsetMs, limit, rules];
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
}

export function firstCursor(
  plan: GroupPlan,
  passes: Passes,
  { start, end }: Pick<BackfillRequest, "start" | "end">,
  nowMs: number,
): Cursor {
  const startMs = timeOf("start", start, nowMs);
  const endMs = end === undefined ? nowMs : timeOf("end", end, nowMs);
  const { offsetMs, intervalMs } = plan;
  const firstMs = evaluationTimeMs(plan, startMs + offsetMs - 1) + intervalMs - offsetMs;
  const lastMs = evaluationTimeMs(plan, Math.min(endMs + offsetMs, nowMs - 1)) - offsetMs;
  if (lastMs < firstMs) {
    throw refusal(
      `no evaluation is due from ${timeText(startMs)} to ${timeText(endMs)}: the interval is ${formatDuration(intervalMs)} and the query offset ${formatDuration(offsetMs)}`,
    );
  }
  if ((lastMs - firstMs) / intervalMs >= EVALUATIONS_MAX) {
    throw refusal(
      `the range has more than ${EVALUATIONS_MAX} evaluations at an interval of ${formatDuration(intervalMs)}; shorten it, or lengthen the interval`,
    );
  }
  const times = { first_ms: firstMs, last_ms: lastMs, next_ms: firstMs };
  return { digest: digestOf(plan, passes), ...times, pass: 0, inputs: [], outputs: [] };
}

function timeOf(name: string, text: string, nowMs: number): number {
  const timeMs = parseTimeMs(text) ?? nowMs - (parseDurationMs(text) ?? Number.NaN);
  if (!(timeMs >= 0)) {
    throw refusal(
      `${name} is ${quoted(text)}; give a time after 1970 in RFC 3339 or Unix seconds, or a duration before now such as 7d`,
    );
  }
  if (timeMs <= nowMs) return timeMs;
  throw refusal(`${name} is in the future: the ruler's time is ${timeText(nowMs)}`);
}

/** The client has held the cursor, perhaps for days. */
export function checkCursor(cursor: Cursor, plan: GroupPlan, passes: Passes, nowMs: number): void {
  if (cursor.digest !== digestOf(plan, passes)) {
    throw refusal(
      "the group, its interval or its query offset changed during the backfill; undo that, or start again",
    );
  }
  const { first_ms: firstMs, next_ms: nextMs, last_ms: lastMs } = cursor;
  const isDue = (timeMs: number): boolean =>
    evaluationTimeMs(plan, timeMs + plan.offsetMs) === timeMs + plan.offsetMs && timeMs < nowMs;
  const isInRange = firstMs <= nextMs && nextMs <= lastMs && cursor.pass < passes.length;
  if (isInRange && [firstMs, nextMs, lastMs].every(isDue)) return;
  throw refusal("the cursor is invalid or lies in the future");
}
