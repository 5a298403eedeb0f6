/**
 * What sum, avg and the like know of a group while series stream by: a row of steps per quantity. Groups of parts of the series can be put
 * together before they are finished.
 */

import type { HistogramRow } from "../../kernel/host/histogram-row.ts";
import { RowSums } from "../../kernel/host/row-sums.ts";
import type { AggregateOp } from "../syntax/ast.ts";
import { kept } from "./kept-arrays.ts";
import type { LabelSet } from "./label-table.ts";

/** What puts series together: an aggregation, or "last", which takes the value of the last one that has any. */
export type GroupOp = AggregateOp | "last";

/** Of one group, or of several whose rows lie one after the other. */
export interface GroupRows {
  readonly values: Float64Array;
  readonly present: Uint8Array;
  /** Compensation of sums; mean of variances. */
  readonly second: Float64Array;
  readonly counts: Float64Array;
  /** avg: 1 where the sum would overflow and the mean is kept instead. */
  readonly incremental: Uint8Array;
}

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

export const FOLDS: Partial<Record<GroupOp, Fold>> = {
  sum: foldSum,
  avg: foldAverage,
  min: foldMin,
  max: foldMax,
  count: foldCount,
  group: foldGroup,
  stddev: foldVariance,
  stdvar: foldVariance,
  last: foldLast,
};

/** Shorter rows are not worth copying to the kernel. Longer ones must have their GroupRows to themselves. */
export const KERNEL_STEPS_MIN = 256;

let rowSums: RowSums | undefined;

/**
 * Kahan's sum as Neumaier improved it. It begins with 0, which changes no sum but that of -0 alone, and that one the rest
 * turns into 0 anyway. Once the sum is infinite the rest is worthless; `finishGroup` leaves it out.
 */
function foldSum(group: GroupRows, at: number, values: Float64Array, present: Uint8Array): void {
  // Series that come and go live for few of a long query's steps.
  const isLong = present.length >= KERNEL_STEPS_MIN;
  const first = isLong ? Math.max(0, present.indexOf(1)) : 0;
  const end = isLong ? present.lastIndexOf(1) + 1 : present.length;
  if (end - first >= KERNEL_STEPS_MIN) {
    rowSums ??= new RowSums();
    rowSums.add(group, values, present, first, end);
    return;
  }
  const { values: sums, second: rests, present: seen } = group;
  for (let s = first, g = at + first; s < end; s++, g++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    const sum = sums[g]!;
    const total = sum + value;
    rests[g]! += Math.abs(sum) >= Math.abs(value) ? sum - total + value : value - total + sum;
    sums[g] = total;
    seen[g] = 1;
  }
}

/** The plain mean; from the sample on that would overflow the sum, an incremental one. */
function foldAverage(
  group: GroupRows,
  at: number,
  values: Float64Array,
  present: Uint8Array,
): void {
  const { values: sums, second: rests, present: seen, counts, incremental } = group;
  for (let s = 0, g = at; s < present.length; s++, g++) {
    if (present[s] === 0) continue;
    let value = values[s]!;
    if (seen[g] === 0) {
      seen[g] = 1;
      sums[g] = value;
      counts[g] = 1;
      continue;
    }
    const count = counts[g]! + 1;
    counts[g] = count;
    let sum = sums[g]!;
    let rest = rests[g]!;
    if (incremental[g] === 0) {
      const total = sum + value;
      if (Math.abs(total) !== Number.POSITIVE_INFINITY) {
        rests[g] =
          rest + (Math.abs(sum) >= Math.abs(value) ? sum - total + value : value - total + sum);
        sums[g] = total;
        continue;
      }
      incremental[g] = 1;
      sum /= count - 1;
      rest /= count - 1;
    }
    const weight = (count - 1) / count;
    sum *= weight;
    rest *= weight;
    value /= count;
    const mean = sum + value;
    if (Math.abs(mean) === Number.POSITIVE_INFINITY) rest = 0;
    else rest += Math.abs(sum) >= Math.abs(value) ? sum - mean + value : value - mean + sum;
    sums[g] = mean;
    rests[g] = rest;
  }
}

function foldMin(group: GroupRows, at: number, values: Float64Array, present: Uint8Array): void {
  const { values: best, present: seen } = group;
  for (let s = 0, g = at; s < present.length; s++, g++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    const known = best[g]!;
    if (seen[g] === 0 || known > value || Number.isNaN(known)) best[g] = value;
    seen[g] = 1;
  }
}

function foldMax(group: GroupRows, at: number, values: Float64Array, present: Uint8Array): void {
  const { values: best, present: seen } = group;
  for (let s = 0, g = at; s < present.length; s++, g++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    const known = best[g]!;
    if (seen[g] === 0 || known < value || Number.isNaN(known)) best[g] = value;
    seen[g] = 1;
  }
}

function foldLast(
  { values: latest, present: seen }: GroupRows,
  at: number,
  values: Float64Array,
  present: Uint8Array,
): void {
  for (let s = 0, g = at; s < present.length; s++, g++) {
    if (present[s] === 0) continue;
    latest[g] = values[s]!;
    seen[g] = 1;
  }
}

function foldCount(group: GroupRows, at: number, _values: Float64Array, present: Uint8Array): void {
  const { values: counts, present: seen } = group;
  for (let s = 0, g = at; s < present.length; s++, g++) {
    const here = present[s]!;
    counts[g]! += here;
    seen[g]! |= here;
  }
}

function foldGroup(group: GroupRows, at: number, _values: Float64Array, present: Uint8Array): void {
  const { values: ones, present: seen } = group;
  for (let s = 0, g = at; s < present.length; s++, g++) {
    if (present[s] === 0) continue;
    ones[g] = 1;
    seen[g] = 1;
  }
}

/** Welford's running variance: `values` sums the squared deviations, `second` is the mean. */
function foldVariance(
  group: GroupRows,
  at: number,
  values: Float64Array,
  present: Uint8Array,
): void {
  const { values: squares, second: means, present: seen, counts } = group;
  for (let s = 0, g = at; s < present.length; s++, g++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    if (seen[g] === 0) {
      seen[g] = 1;
      counts[g] = 1;
      means[g] = value;
      squares[g] = Number.isFinite(value) ? 0 : Number.NaN;
      continue;
    }
    const count = counts[g]! + 1;
    counts[g] = count;
    const deviation = value - means[g]!;
    means[g]! += deviation / count;
    squares[g]! += deviation * (value - means[g]!);
  }
}

/** Adds what was gathered of other series of the group. */
export function addToGroup(op: GroupOp, group: Group, part: Group): void {
  if (op === "avg") addAverages(group, part);
  else if (op === "count") addCounts(group, part);
  else FOLDS[op]?.(group, 0, part.values, part.present);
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
  const { values, present, second, counts } = group;
  if (op !== "sum" && op !== "avg" && op !== "stddev" && op !== "stdvar") return;
  for (let s = 0; s < values.length; s++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    if (op === "sum") {
      if (Math.abs(value) !== Number.POSITIVE_INFINITY) values[s] = value + second[s]!;
    } else if (op === "stdvar") values[s] = value / counts[s]!;
    else if (op === "stddev") values[s] = Math.sqrt(value / counts[s]!);
    else values[s] = meanOf(group, s);
  }
}
