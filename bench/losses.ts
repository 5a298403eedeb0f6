/** Compares the figures of paired runs. */
import { quantileOfSorted } from "../src/promql/functions/quantile.ts";
import type { Figure } from "./figure.ts";

export const LOSS_MAX = 0.15;

export interface Comparison {
  readonly id: string;
  readonly unit: string;
  /** Medians over the rounds. */
  readonly now: number;
  readonly before: number;
  /** Worse by more than LOSS_MAX, in the median of the rounds' ratios. */
  readonly isLoss: boolean;
}

/** `figures`: those of all rounds. A unit "per second" is better when higher, any other when lower. */
export function compare(figures: readonly Figure[], now: string, before: string): Comparison[] {
  const paired = figures.filter(({ values }) => values.has(now) && values.has(before));
  return [...Map.groupBy(paired, ({ id }) => id)].map(([id, rounds]) => {
    const unit = rounds[0]?.unit ?? "";
    const of = (name: string): number[] => rounds.map(({ values }) => values.get(name) as number);
    const [costs, baseCosts] = unit.endsWith("/s") ? [of(before), of(now)] : [of(now), of(before)];
    const ratio = median(costs.map((cost, round) => cost / (baseCosts[round] as number)));
    return {
      id,
      unit,
      now: median(of(now)),
      before: median(of(before)),
      isLoss: ratio > 1 + LOSS_MAX,
    };
  });
}

function median(values: readonly number[]): number {
  return quantileOfSorted(0.5, Float64Array.from(values).sort());
}
