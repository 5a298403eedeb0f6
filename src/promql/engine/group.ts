/**
 * What sum, avg and the like know of a group while series stream by: a row of steps per quantity. Groups of parts of the series can be put
 * together before they are finished.
 */

import type { HistogramRow } from "../../kernel/host/histogram-row.ts";
import { FOLD_NUMBERS, type GroupRows, rowKernel } from "../../kernel/host/row-kernel.ts";
import type { AggregateOp } from "../syntax/ast.ts";
import { kept } from "./kept-arrays.ts";
import type { LabelSet } from "./label-table.ts";

/** What puts series together: an aggregation, or "last", which takes the value of the last one that has any. */
export type GroupOp = AggregateOp | "last";

export interface Group extends GroupRows {
  readonly labels: LabelSet;
  readonly dropName: boolean;
  /** As in a Row: the sums, means or last values of histograms. */
  histograms?: HistogramRow | undefined;
}

/** `at`: where the group's row begins in `rows`. */
type Fold = (rows: GroupRows, at: number, values: Float64Array, present: Uint8Array) => void;

const NO_NUMBERS = new Float64Array(0);
const NO_FLAGS = new Uint8Array(0);

export function newGroup(
  op: GroupOp,
  steps: number,
  named: Pick<Group, "labels" | "dropName">,
): Group {
  return { labels: named.labels, dropName: named.dropName, ...newGroupRows(op, steps) };
}

export function newGroupRows(op: GroupOp, steps: number): GroupRows {
  const hasCounts = op === "avg" || op === "stddev" || op === "stdvar";
  return {
    values: kept(Float64Array, steps),
    present: kept(Uint8Array, steps),
    second: hasCounts || op === "sum" ? kept(Float64Array, steps) : NO_NUMBERS,
    counts: hasCounts ? kept(Float64Array, steps) : NO_NUMBERS,
    incremental: op === "avg" ? kept(Uint8Array, steps) : NO_FLAGS,
  };
}

/** Returns undefined for an aggregation that needs all series of a step at once. */
export function foldOf(op: GroupOp): Fold | undefined {
  const fold = FOLD_NUMBERS[op];
  if (fold === undefined) return undefined;
  const kernel = rowKernel();
  return (rows, at, values, present) => kernel.fold(fold, rows, at, values, present);
}

/** Adds what was gathered of other series of the group. */
export function addToGroup(op: GroupOp, group: Group, part: Group): void {
  if (op === "avg") addAverages(group, part);
  else if (op === "count") addCounts(group, part);
  else foldOf(op)?.(group, 0, part.values, part.present);
  if (op !== "sum") return;
  for (let s = 0; s < part.second.length; s++) group.second[s]! += part.second[s]!;
}

function addCounts({ values, present }: Group, part: Group): void {
  for (let s = 0; s < values.length; s++) {
    values[s]! += part.values[s]!;
    present[s]! |= part.present[s]!;
  }
}

/** Sums are added as long as they are finite, otherwise means are weighed. */
function addAverages(group: Group, part: Group): void {
  const { values, second: rests, present, counts, incremental } = group;
  for (let s = 0; s < values.length; s++) {
    if (part.present[s] === 0) continue;
    const added = part.counts[s]!;
    const count = counts[s]! + added;
    const sum = values[s]!;
    const value = part.values[s]!;
    const total = sum + value;
    const isPlain = incremental[s] === 0 && part.incremental[s] === 0;
    if (present[s] === 0) {
      values[s] = value;
      rests[s] = part.second[s]!;
      incremental[s] = part.incremental[s]!;
    } else if (isPlain && Math.abs(total) !== Number.POSITIVE_INFINITY) {
      rests[s]! += part.second[s]!;
      rests[s]! += Math.abs(sum) >= Math.abs(value) ? sum - total + value : value - total + sum;
      values[s] = total;
    } else {
      const mean = meanOf(group, s) * (counts[s]! / count) + meanOf(part, s) * (added / count);
      values[s] = mean;
      rests[s] = 0;
      incremental[s] = 1;
    }
    counts[s] = count;
    present[s] = 1;
  }
}

function meanOf({ values, second, counts, incremental }: GroupRows, step: number): number {
  const count = incremental[step] === 1 ? 1 : counts[step]!;
  return values[step]! / count + second[step]! / count;
}

export function finishGroup(op: GroupOp, group: GroupRows): void {
  // Only folds that keep a second column have anything left to do.
  if (group.second.length > 0) rowKernel().finish(FOLD_NUMBERS[op]!, group);
}
