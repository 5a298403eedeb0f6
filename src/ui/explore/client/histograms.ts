/** Native histograms as text and as the cells of a heat map. */
import type { Bucket, HistogramSample, HistogramValue } from "./answers.ts";
import { formatValue, parseValue, roundedText } from "./numbers.ts";
import { pointIndex, pointTimes, type QueryWindow } from "./time-range.ts";

export function histogramText({ count, sum }: HistogramValue): string {
  return `count ${roundedText(count)}, sum ${roundedText(sum)}`;
}

/** `(0.5, 1]`: a square bracket includes its bound. */
export function bucketText([rule, lower, upper]: Bucket): string {
  const [open, close] = [
    rule === 1 || rule === 3 ? "[" : "(",
    rule === 0 || rule === 3 ? "]" : ")",
  ];
  return `${open}${formatValue(parseValue(lower))}, ${formatValue(parseValue(upper))}${close}`;
}

export interface HeatCell {
  readonly bucket: Bucket;
  /** Positions of its bounds in `bounds`. */
  readonly from: number;
  readonly to: number;
  /** Its count relative to the largest, from 0 to 1. */
  readonly share: number;
}

export interface HeatMapData {
  /** Seconds. */
  readonly times: readonly number[];
  /** Every bucket bound, ascending. Spaced evenly, they give a logarithmic axis that also has room for zero and infinity. */
  readonly bounds: readonly number[];
  /** By time. */
  readonly cells: readonly (readonly HeatCell[])[];
  readonly countMax: number;
}

export function heatMapData(samples: readonly HistogramSample[], window: QueryWindow): HeatMapData {
  const times = pointTimes(window);
  const distinct = new Set<number>();
  let countMax = 0;
  for (const [, lower, upper, count] of samples.flatMap(([, { buckets = [] }]) => buckets)) {
    distinct.add(parseValue(lower)).add(parseValue(upper));
    if (Number.isFinite(Number(count))) countMax = Math.max(countMax, Math.abs(Number(count)));
  }
  // A zero bucket without width still needs a row.
  const hasPoint = samples.some(([, { buckets = [] }]) => buckets.some(isPoint));
  const bounds = [...distinct, ...(hasPoint ? [0] : [])].sort((left, right) => left - right);
  const positions = new Map(bounds.map((bound, position) => [bound, position]));
  const cells = times.map((): HeatCell[] => []);
  for (const [timeS, { buckets = [] }] of samples) {
    const column = cells[pointIndex(window, timeS)];
    for (const bucket of buckets) {
      const from = (positions.get(parseValue(bucket[1])) ?? 0) - Number(isPoint(bucket));
      const to = positions.get(parseValue(bucket[2])) ?? 0;
      const share = Math.min(1, Math.abs(parseValue(bucket[3])) / countMax) || 0;
      column?.push({ bucket, from, to, share });
    }
  }
  return { times, bounds, cells, countMax };
}

/** Where a value stands on the axis of `bounds`: between the positions of the two bounds around it. */
export function boundPosition(bounds: readonly number[], value: number): number {
  const above = bounds.findIndex((bound) => bound >= value);
  if (above <= 0) return above === 0 ? 0 : bounds.length;
  const [lower = 0, upper = 0] = bounds.slice(above - 1);
  return Number.isFinite(upper - lower) ? above - (upper - value) / (upper - lower) : above - 0.5;
}

function isPoint([, lower, upper]: Bucket): boolean {
  return parseValue(lower) === 0 && parseValue(upper) === 0;
}
