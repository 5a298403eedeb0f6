/** Joins results that were evaluated for some of the steps each. */
import { recordAt, rowOfRecords } from "../../kernel/host/histogram-row.ts";
import type { EvalContext } from "../engine/eval-context.ts";
import type { LabelSet } from "../engine/label-table.ts";
import { copySeries, type Emit, type Series } from "../engine/series.ts";
import type { Grid } from "../plan/grid.ts";
import type { Stretch } from "./point.ts";

/** It evaluates a part of the grid, which begins at `firstStep`. */
export type EvaluatePart = (part: Grid, firstStep: number, emit: Emit) => void;

interface Piece {
  readonly firstStep: number;
  readonly series: Series;
}

export function partOfGrid(grid: Grid, { from, to }: Stretch): Grid {
  return { ...grid, startMs: grid.startMs + from * grid.stepMs, count: to - from };
}

export class Pieces {
  readonly #context: EvalContext;
  readonly #steps: number;
  #byLabels = new Map<LabelSet, Piece[]>();

  constructor(context: EvalContext, steps: number) {
    this.#context = context;
    this.#steps = steps;
  }

  keeping(firstStep: number, isKept?: (step: number) => boolean): Emit {
    return (result) => {
      const series = copySeries(result);
      const { present } = series;
      if (isKept) for (let s = 0; s < present.length; s++) if (!isKept(s)) present[s] = 0;
      if (!present.includes(1)) return;
      this.#context.budget.holdSeries(series);
      this.#context.lifetimes.hold(series.labels);
      this.#byLabels.getOrInsert(series.labels, []).push({ firstStep, series });
    };
  }

  drainTo(emit: Emit): void {
    const all = this.#byLabels;
    this.#byLabels = new Map();
    for (const pieces of all.values()) {
      for (const { series } of pieces) this.#context.budget.releaseSeries(series);
      emit(joined(pieces, this.#steps));
    }
  }
}

/** No two pieces have a value at the same step. */
function joined(pieces: readonly Piece[], steps: number): Series {
  const first = pieces[0]!.series;
  if (pieces.length === 1 && first.values.length === steps) return first;
  const [values, present] = [new Float64Array(steps), new Uint8Array(steps)];
  const hasHistograms = pieces.some(({ series }) => series.histograms !== undefined);
  const records = Array.from<Uint8Array | undefined>({ length: hasHistograms ? steps : 0 });
  for (const { firstStep, series } of pieces) {
    for (const [s, isPresent] of series.present.entries()) {
      if (isPresent === 0) continue;
      values[firstStep + s] = series.values[s]!;
      present[firstStep + s] = 1;
      if (hasHistograms) records[firstStep + s] = recordAt(series.histograms, s);
    }
  }
  return { ...first, values, present, histograms: rowOfRecords(records) };
}
