import type { HistogramSums, QueryHistograms } from "../../kernel/host/query-histograms.ts";
import { type Aggregate, type Call, type Expr, unwrapParens } from "../syntax/ast.ts";
import type { QueryBudget } from "./budget.ts";
import type { EvalContext } from "./eval-context.ts";
import type { Group } from "./group.ts";
import { addHistogramNotes } from "./histogram-notes.ts";
import { stepsByType } from "./histogram-steps.ts";
import { reportedNotes } from "./reset-conflicts.ts";
import type { Series } from "./series.ts";

const MIXED_TYPES = "encountered a mix of histograms and floats for aggregation";

export type TotalsContext = Pick<
  EvalContext,
  "plan" | "kernel" | "budget" | "annotations" | "labels"
>;

/** Sums or means of the histograms of an aggregation's groups. They stay in the kernel until `finish`. */
export class HistogramTotals {
  /** After `finish`: a step has no result because of mixed types or schemas, which other shards cannot know. */
  needsWhole = false;
  readonly #context: TotalsContext;
  readonly #kernel: QueryHistograms;
  readonly #budget: QueryBudget;
  readonly #expr: Aggregate | Call;
  /** What annotations point at. */
  readonly #input: Expr;
  readonly #isMean: boolean;
  readonly #sums = new Map<Group, HistogramSums>();
  #heldBytes = 0;

  /** `expr`: an aggregation, or a range function whose time slices are put together. */
  constructor(context: TotalsContext, expr: Aggregate | Call, isMean: boolean) {
    this.#context = context;
    this.#kernel = context.kernel.histograms;
    this.#budget = context.budget;
    this.#expr = expr;
    this.#input = unwrapParens(expr.kind === "aggregate" ? expr.expr : (expr.args[0] ?? expr));
    this.#isMean = isMean;
  }

  /** Adds the histograms of `row`, which is `part` if a shard or slice gave it. Gives the steps with floats, which are the caller's to add. */
  add(group: Group, row: Series, part?: Group): Uint8Array {
    const { histogramSteps: mask, floatSteps } = stepsByType(row);
    const { histograms: left } = row;
    if (left === undefined) return floatSteps;
    const bytesBefore = this.#kernel.sumBytes;
    const sums = this.#sums.get(group) ?? this.#kernel.newSums(mask.length, this.#isMean);
    this.#sums.set(group, sums);
    const notes = this.#kernel.addToSums(sums, {
      mask,
      left,
      first: part?.counts,
      second: part?.second,
      third: part?.values,
    });
    // Up to half is for rounding errors. The tenant's limits leave that out, so a sum that fitted without it still fits.
    const grownBytes = (this.#kernel.sumBytes - bytesBefore) / 2;
    this.#heldBytes += grownBytes;
    this.#budget.holdOverhead(grownBytes);
    this.#budget.holdHistogramBytes(grownBytes);
    const reported = reportedNotes(this.#context.plan, this.#expr, notes);
    addHistogramNotes(this.#context, reported, row.labels, this.#input);
    return floatSteps;
  }

  /** Puts the totals into their groups, which hold them in the budget from then on. */
  finish(): void {
    this.#budget.holdOverhead(-this.#heldBytes);
    this.#budget.holdHistogramBytes(-this.#heldBytes);
    for (const [group, sums] of this.#sums) {
      const { histograms, counts, rests, remainders } = this.#kernel.takeSums(
        sums,
        this.#expr.kind === "aggregate",
      );
      this.#budget.holdHistograms(histograms);
      group.histograms = histograms;
      for (const [s, count] of counts.entries()) {
        if (count === 0) continue;
        const isMixed = group.present[s] === 1;
        if (isMixed) this.#context.annotations.warn(MIXED_TYPES, this.#input);
        this.needsWhole ||= isMixed || count < 0;
        group.present[s] = isMixed || count < 0 ? 0 : 1;
        group.values[s] = remainders[s]!;
        group.second[s] = rests[s]!;
        if (this.#isMean) group.counts[s] = count;
      }
    }
  }
}
