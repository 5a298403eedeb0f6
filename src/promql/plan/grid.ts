/** When things are evaluated: the steps of the query, those inside of subqueries, and the windows that selectors look at. */
import { assert } from "../../base/assert.ts";
import type { AtModifier, Subquery, VectorSelector } from "../syntax/ast.ts";

/** Evaluation times: startMs + i * stepMs for i < count. */
export interface Grid {
  readonly startMs: number;
  readonly stepMs: number;
  readonly count: number;
}

/** Window ends of a selector or subquery on a grid: firstEndMs + i * endStepMs. */
export interface WindowEnds {
  readonly firstEndMs: number;
  /** 0 under an @ modifier, where windows stand still, and in an instant query, which has one. */
  readonly endStepMs: number;
  readonly lastEndMs: number;
}

/** `stepMs` 0: an instant query. */
export function queryGrid(startMs: number, endMs: number, stepMs: number): Grid {
  if (stepMs === 0) return { startMs, stepMs: 0, count: 1 };
  return { startMs, stepMs, count: Math.max(0, Math.floor((endMs - startMs) / stepMs) + 1) };
}

export function windowEnds(
  node: { readonly offsetMs: number; readonly at: AtModifier | undefined },
  grid: Grid,
): WindowEnds {
  if (node.at !== undefined) {
    assert(node.at.kind === "time", "start() and end() were resolved by the planner");
    const endMs = node.at.timeMs - node.offsetMs;
    return { firstEndMs: endMs, endStepMs: 0, lastEndMs: endMs };
  }
  const firstEndMs = grid.startMs - node.offsetMs;
  const lastEndMs = firstEndMs + (grid.count - 1) * grid.stepMs;
  return { firstEndMs, endStepMs: grid.stepMs, lastEndMs };
}

/** Inclusive bounds of the samples that can change a selector's result on a grid. `rangeMs` 0: an instant vector selector. */
export function sampleBounds(
  selector: VectorSelector,
  rangeMs: number,
  grid: Grid,
  lookbackMs: number,
): { readonly minTimeMs: number; readonly maxTimeMs: number } {
  const { firstEndMs, lastEndMs } = windowEnds(selector, grid);
  const { modifier } = selector;
  const beforeMs = rangeMs === 0 || modifier !== undefined ? lookbackMs : 0;
  return {
    // Windows are open on the left.
    minTimeMs: firstEndMs - rangeMs - beforeMs + 1,
    maxTimeMs: lastEndMs + (modifier === "smoothed" ? lookbackMs : 0),
  };
}

/** The grid on which the inside of a subquery is evaluated: multiples of its step within all of its windows. */
export function subqueryGrid(subquery: Subquery, grid: Grid): Grid {
  const { stepMs } = subquery;
  assert(stepMs > 0, "the step of a subquery was resolved by the planner");
  const ends = windowEnds(subquery, grid);
  const afterMs = ends.firstEndMs - subquery.rangeMs;
  let startMs = stepMs * Math.trunc(afterMs / stepMs);
  if (startMs <= afterMs) startMs += stepMs;
  return {
    startMs,
    stepMs,
    count: Math.max(0, Math.floor((ends.lastEndMs - startMs) / stepMs) + 1),
  };
}
