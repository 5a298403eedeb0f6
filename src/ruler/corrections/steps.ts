/** A step is the sample time of one evaluation, which lies the query offset before it. */
import { minOf } from "../../base/arrays.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";

/** Both ends belong to it. */
export type Span = readonly [fromMs: number, toMs: number];

/** The rules API shows this of a rule. */
export interface RuleCorrections {
  readonly dirty: { readonly span: Span; readonly steps: number } | undefined;
  readonly warnings: readonly string[];
}

/** Beyond this, the two closest spans become one, which only costs needless comparisons. */
const SPANS_MAX = 16;

/** Returns the first and last step within the span, or undefined if it has none. */
export function stepsIn(plan: GroupPlan, [fromMs, toMs]: Span): Span | undefined {
  const firstMs = stepUpTo(plan, Math.ceil(fromMs) - 1) + plan.intervalMs;
  const lastMs = stepUpTo(plan, Math.floor(toMs));
  return firstMs <= lastMs ? [firstMs, lastMs] : undefined;
}

export function stepUpTo(plan: GroupPlan, timeMs: number): number {
  return evaluationTimeMs(plan, timeMs + plan.offsetMs) - plan.offsetMs;
}

export function shareSteps(left: GroupPlan, right: GroupPlan): boolean {
  let [divisor, rest] = [left.intervalMs, right.intervalMs];
  while (rest > 0) [divisor, rest] = [rest, divisor % rest];
  return (stepUpTo(left, 0) - stepUpTo(right, 0)) % divisor === 0;
}

/** The result may be empty, with its start after its end. */
export function clipped([fromMs, toMs]: Span, [minMs, maxMs]: Span): Span {
  return [Math.max(fromMs, minMs), Math.min(toMs, maxMs)];
}

export function stepCount({ intervalMs }: GroupPlan, [fromMs, toMs]: Span): number {
  return (toMs - fromMs) / intervalMs + 1;
}

/** Sorts spans of steps, and joins those with no step between them. */
export function joined(spans: readonly Span[], intervalMs: number): Span[] {
  const result: [number, number][] = [];
  for (const [fromMs, toMs] of spans.toSorted((left, right) => left[0] - right[0])) {
    const last = result.at(-1);
    if (last !== undefined && fromMs <= last[1] + intervalMs) last[1] = Math.max(last[1], toMs);
    else result.push([fromMs, toMs]);
  }
  return result;
}

/** Returns `spans` itself if it has these steps already. */
export function withSteps(
  spans: readonly Span[],
  added: Span,
  intervalMs: number,
): readonly Span[] {
  if (spans.some(([fromMs, toMs]) => fromMs <= added[0] && added[1] <= toMs)) return spans;
  const all = joined([...spans, added], intervalMs);
  while (all.length > SPANS_MAX) {
    const gaps = all.slice(1).map(([fromMs], at) => fromMs - all[at]![1]);
    const at = gaps.indexOf(minOf(gaps));
    all.splice(at, 2, [all[at]![0], all[at + 1]![1]]);
  }
  return all;
}

export function without(plan: GroupPlan, spans: readonly Span[], [fromMs, toMs]: Span): Span[] {
  return spans
    .flatMap((span) => [
      clipped(span, [-Infinity, fromMs - 1]),
      clipped(span, [toMs + 1, Infinity]),
    ])
    .flatMap((span) => (span[0] <= span[1] ? [stepsIn(plan, span)] : []))
    .filter((span) => span !== undefined);
}

/** Returns the steps of the spans that lie within `bounds`. */
export function within(plan: GroupPlan, spans: readonly Span[], bounds: Span): Span[] {
  return spans
    .map((span) => clipped(span, bounds))
    .flatMap((span) => (span[0] <= span[1] ? [stepsIn(plan, span)] : []))
    .filter((span) => span !== undefined);
}
