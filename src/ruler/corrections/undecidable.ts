/** Finds the dirty steps whose input is no longer whole. Evaluating them again would replace a value by a worse one. */
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import type { PlannedRule } from "../inputs.ts";
import { expiredInput, mayOverlap } from "./expired.ts";
import { type Evaluation, readsOf, timesReading } from "./rule-reads.ts";
import { clipped, type Span, stepCount, stepsIn } from "./steps.ts";

export interface Undecidable {
  readonly steps: Span;
  /** It follows the word "because". */
  readonly reason: string;
}

interface Context {
  readonly limits: LimitsSource;
  readonly evaluation: Evaluation;
  readonly nowMs: number;
  /** If the compactor holds series retention back, it has gone no further than this time. */
  readonly seriesExpiryMs?: number;
  /** These are the pending and finished series deletions of the tenants that the rule reads. */
  readonly deletions: readonly SeriesDeletion[];
}

export function undecidable(
  { plan, rule }: PlannedRule,
  steps: Span,
  context: Context,
): Undecidable[] {
  const { evaluation, nowMs, seriesExpiryMs = nowMs } = context;
  const reads = readsOf(plan, rule, evaluation);
  if (reads.length === 0) return [];
  const found: Undecidable[] = [];
  const expiredAt = (step: number): string | undefined =>
    expiredInput(
      plan,
      [rule],
      { fromMs: steps[0] + step * plan.intervalMs, nowMs, seriesExpiryMs },
      context,
    );
  const reason = expiredAt(0);
  if (reason !== undefined) {
    let [expired, kept] = [0, stepCount(plan, steps)];
    while (kept - expired > 1) {
      const middle = Math.floor((expired + kept) / 2);
      if (expiredAt(middle) === undefined) kept = middle;
      else expired = middle;
    }
    found.push({ steps: [steps[0], steps[0] + expired * plan.intervalMs], reason });
  }
  for (const { id, selectors, minTimeMs, maxTimeMs, requestedAtMs } of context.deletions) {
    for (const read of reads) {
      // Later steps have never seen the deleted samples.
      const before = clipped(steps, [0, requestedAtMs - plan.offsetMs]);
      const times = clipped(timesReading(read, [minTimeMs, maxTimeMs]), before);
      const reading = times[0] <= times[1] ? stepsIn(plan, times) : undefined;
      if (reading && selectors.some((text) => mayOverlap(read.matchers, parseSeriesSelector(text))))
        found.push({
          steps: reading,
          reason: `series deletion ${id} may have removed some of the rule's input`,
        });
    }
  }
  return found;
}
