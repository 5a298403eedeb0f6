import type { HistogramSums, QueryHistograms } from "../../kernel/host/query-histograms.ts";
import type { QueryBudget } from "./budget.ts";
import type { Group } from "./group.ts";
import { stepsByType } from "./histogram-steps.ts";
import type { Row } from "./rows.ts";

/** Sums or means of the histograms of an aggregation's groups. They stay in the kernel until `finish`. */
export class HistogramTotals {
  /** After `finish`: some step of a group had floats and histograms, and has no result. */
  hasMixedTypes = false;
  /** Some step had incompatible histograms, and has no result. */
  hasIncompatible = false;
  readonly #kernel: QueryHistograms;
  readonly #budget: QueryBudget;
  readonly #isMean: boolean;
  readonly #sums = new Map<Group, HistogramSums>();
  #heldBytes = 0;

  constructor(kernel: QueryHistograms, budget: QueryBudget, isMean: boolean) {
    this.#kernel = kernel;
    this.#budget = budget;
    this.#isMean = isMean;
  }

  /**
   * Adds the histograms of `row`; each is the mean of as many as `weights` says. Gives the steps with floats, which are the caller's to
   * add, and HISTOGRAM_NOTE bits.
   */
  add(group: Group, row: Row, weights?: Float64Array): { floatSteps: Uint8Array; notes: number } {
    const { histogramSteps: mask, floatSteps } = stepsByType(row);
    const { histograms: left } = row;
    if (left === undefined) return { floatSteps, notes: 0 };
    const bytesBefore = this.#kernel.sumBytes;
    const sums = this.#sums.get(group) ?? this.#kernel.newSums(mask.length);
    this.#sums.set(group, sums);
    const notes = this.#kernel.addToSums(sums, this.#isMean, { mask, left, first: weights });
    const grownBytes = this.#kernel.sumBytes - bytesBefore;
    this.#heldBytes += grownBytes;
    this.#budget.holdHistogramBytes(grownBytes);
    this.hasIncompatible ||= notes !== 0;
    return { floatSteps, notes };
  }

  /** Puts the totals into their groups, which hold them in the budget from then on. `isCompact`: without empty buckets. */
  finish(isCompact: boolean): void {
    this.#budget.holdHistogramBytes(-this.#heldBytes);
    for (const [group, sums] of this.#sums) {
      const { histograms, counts } = this.#kernel.takeSums(sums, isCompact);
      this.#budget.holdHistograms(histograms);
      group.histograms = histograms;
      for (const [s, count] of counts.entries()) {
        if (count === 0) continue;
        const isMixed = group.present[s] === 1;
        this.hasMixedTypes ||= isMixed;
        group.present[s] = isMixed || count < 0 ? 0 : 1;
        if (this.#isMean) group.counts[s] = count;
      }
    }
  }
}
