/**
 * What sum, avg and the like know of a group while series stream by: a row of steps per quantity. Groups of parts of the series can be put
 * together before they are finished.
 */

import type { HistogramRow } from "../../kernel/host/histogram-row.ts";
import { RowSums } from "../../kernel/host/row-sums.ts";
import type { AggregateOp } from "../syntax/ast.ts";
import type { LabelSet } from "./label-table.ts";

/** What puts series together: an aggregation, or "last", which takes the value of the last one that has any. */
export type GroupOp = AggregateOp | "last";

export interface Group {
  readonly labels: LabelSet;
  dropName: boolean;
  readonly values: Float64Array;
  readonly present: Uint8Array;
  /** Compensation of sums; mean of variances. */
  readonly second: Float64Array;
  readonly counts: Float64Array;
  /** avg: 1 where the sum would overflow and the mean is kept instead. */
  readonly incremental: Uint8Array;
  /** As in a Row: the sums, means or last values of histograms. */
  histograms?: HistogramRow | undefined;
}

type Fold = (group: Group, values: Float64Array, present: Uint8Array) => void;

export function newGroup(
  op: GroupOp,
  steps: number,
  named: Pick<Group, "labels" | "dropName">,
): Group {
  const hasCounts = op === "avg" || op === "stddev" || op === "stdvar";
  return {
    labels: named.labels,
    dropName: named.dropName,
    values: new Float64Array(steps),
    present: new Uint8Array(steps),
    second: new Float64Array(hasCounts || op === "sum" ? steps : 0),
    counts: new Float64Array(hasCounts ? steps : 0),
    incremental: new Uint8Array(op === "avg" ? steps : 0),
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

/** Shorter rows are not worth copying to the kernel. */
const KERNEL_STEPS_MIN = 256;

let rowSums: RowSums | undefined;

/**
 * Kahan's sum as Neumaier improved it. It begins with 0, which changes no sum but that of -0 alone, and that one the rest
 * turns into 0 anyway. Once the sum is infinite the rest is worthless; `finishGroup` leaves it out.
 */
function foldSum(group: Group, values: Float64Array, present: Uint8Array): void {
  if (present.length >= KERNEL_STEPS_MIN) {
    rowSums ??= new RowSums();
    rowSums.add(group, values, present);
    return;
  }
  const { values: sums, second: rests, present: seen } = group;
  for (let s = 0; s < present.length; s++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    const sum = sums[s]!;
    const total = sum + value;
    rests[s]! += Math.abs(sum) >= Math.abs(value) ? sum - total + value : value - total + sum;
    sums[s] = total;
    seen[s] = 1;
  }
}

/** The plain mean; from the sample on that would overflow the sum, an incremental one. */
function foldAverage(group: Group, values: Float64Array, present: Uint8Array): void {
  const { values: sums, second: rests, present: seen, counts, incremental } = group;
  for (let s = 0; s < present.length; s++) {
    if (present[s] === 0) continue;
    let value = values[s]!;
    if (seen[s] === 0) {
      seen[s] = 1;
      sums[s] = value;
      counts[s] = 1;
      continue;
    }
    const count = counts[s]! + 1;
    counts[s] = count;
    let sum = sums[s]!;
    let rest = rests[s]!;
    if (incremental[s] === 0) {
      const total = sum + value;
      if (Math.abs(total) !== Number.POSITIVE_INFINITY) {
        rests[s] =
          rest + (Math.abs(sum) >= Math.abs(value) ? sum - total + value : value - total + sum);
        sums[s] = total;
        continue;
      }
      incremental[s] = 1;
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
    sums[s] = mean;
    rests[s] = rest;
  }
}

function foldMin(group: Group, values: Float64Array, present: Uint8Array): void {
  const { values: best, present: seen } = group;
  for (let s = 0; s < present.length; s++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    const known = best[s]!;
    if (seen[s] === 0 || known > value || Number.isNaN(known)) best[s] = value;
    seen[s] = 1;
  }
}

function foldMax(group: Group, values: Float64Array, present: Uint8Array): void {
  const { values: best, present: seen } = group;
  for (let s = 0; s < present.length; s++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    const known = best[s]!;
    if (seen[s] === 0 || known < value || Number.isNaN(known)) best[s] = value;
    seen[s] = 1;
  }
}

function foldLast(
  { values: latest, present: seen }: Group,
  values: Float64Array,
  present: Uint8Array,
): void {
  for (let s = 0; s < present.length; s++) {
    if (present[s] === 0) continue;
    latest[s] = values[s]!;
    seen[s] = 1;
  }
}

function foldCount(group: Group, _values: Float64Array, present: Uint8Array): void {
  const { values: counts, present: seen } = group;
  for (let s = 0; s < present.length; s++) {
    const here = present[s]!;
    counts[s]! += here;
    seen[s]! |= here;
  }
}

function foldGroup(group: Group, _values: Float64Array, present: Uint8Array): void {
  const { values: ones, present: seen } = group;
  for (let s = 0; s < present.length; s++) {
    if (present[s] === 0) continue;
    ones[s] = 1;
    seen[s] = 1;
  }
}

/** Welford's running variance: `values` sums the squared deviations, `second` is the mean. */
function foldVariance(group: Group, values: Float64Array, present: Uint8Array): void {
  const { values: squares, second: means, present: seen, counts } = group;
  for (let s = 0; s < present.length; s++) {
    if (present[s] === 0) continue;
    const value = values[s]!;
    if (seen[s] === 0) {
      seen[s] = 1;
      counts[s] = 1;
      means[s] = value;
      squares[s] = Number.isFinite(value) ? 0 : Number.NaN;
      continue;
    }
    const count = counts[s]! + 1;
    counts[s] = count;
    const deviation = value - means[s]!;
    means[s]! += deviation / count;
    squares[s]! += deviation * (value - means[s]!);
  }
}

/** Adds what was gathered of other series of the group. */
export function addToGroup(op: GroupOp, group: Group, part: Group): void {
  if (op === "avg") addAverages(group, part);
  else if (op === "count") addCounts(group, part);
  else FOLDS[op]?.(group, part.values, part.present);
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

function meanOf({ values, second, counts, incremental }: Group, step: number): number {
  const count = incremental[step] === 1 ? 1 : counts[step]!;
  return values[step]! / count + second[step]! / count;
}

export function finishGroup(op: GroupOp, group: Group): void {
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
