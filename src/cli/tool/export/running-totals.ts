/** Adds up OTLP deltas, because `rate` in Prometheus needs running totals. */
import {
  type BucketSpan,
  CUSTOM_BUCKETS_SCHEMA,
  type Histogram,
  RESET_HINT,
} from "../../../model/histogram.ts";
import { comparePoints, type Point, sampleAt } from "../../../promql/points/point.ts";
import { decodeHistogram, encodeHistogram } from "../../../wire/histogram.ts";

type Total = number | Histogram;

const NO_BUCKETS = {
  positiveSpans: [],
  positiveBuckets: [],
  negativeSpans: [],
  negativeBuckets: [],
};

/** It adds up one series, over all days of an export. */
export class RunningTotal {
  /** This is the latest of the totals that are stored as such, as release 0.5.0 did. */
  #stored: Total | undefined;
  /** This is the sum of the deltas since the stored totals last fell. */
  #deltas: Total | undefined;

  /**
   * Returns the total after each delta and each stored total. If the series begins with a delta, a zero comes first, but not before
   * `fromMs`. A stale marker stays, and a value that is not finite is left out, because it would spoil all later totals.
   */
  add(deltas: readonly Point[], stored: readonly Point[], fromMs: number): Point[] {
    const isStored = new Set(stored);
    const totals: Point[] = [];
    for (const point of [...stored, ...deltas].sort(comparePoints)) {
      const { startMs = Infinity, endMs, histogram } = point;
      const value = histogram === undefined ? point.value : decodeHistogram(histogram).histogram;
      if (point.isStale) totals.push(point);
      if (!Number.isFinite(typeof value === "number" ? value : value.sum)) continue;
      if (isStored.has(point)) {
        if (point.value < countOf(this.#stored ?? 0)) this.#deltas = undefined;
        this.#stored = value;
      } else {
        const zeroMs = Math.max(Math.min(startMs, endMs - 1), fromMs);
        if ((this.#stored ?? this.#deltas) === undefined && zeroMs < endMs)
          totals.push(zeroLike(point, zeroMs));
        this.#deltas = added(this.#deltas, value);
      }
      totals.push(
        pointOf(endMs, this.#deltas === undefined ? value : added(this.#stored, this.#deltas)),
      );
    }
    return totals;
  }
}

export function zeroLike({ histogram }: Point, timeMs: number): Point {
  if (histogram === undefined) return sampleAt(timeMs, 0);
  const empty = { ...NO_BUCKETS, resetHint: RESET_HINT.unknown, count: 0, zeroCount: 0, sum: 0 };
  return pointOf(timeMs, { ...decodeHistogram(histogram).histogram, ...empty });
}

function pointOf(timeMs: number, total: Total): Point {
  return sampleAt(
    timeMs,
    countOf(total),
    typeof total === "number" ? undefined : encodeHistogram(total),
  );
}

function countOf(total: Total): number {
  return typeof total === "number" ? total : total.count;
}

/** A delta that cannot be added begins a new total, which reads as a counter reset. */
function added(total: Total | undefined, delta: Total): Total {
  if (typeof delta === "number") return typeof total === "number" ? total + delta : delta;
  if (typeof total !== "object" || !areAlike(total, delta))
    return { ...delta, resetHint: RESET_HINT.unknown };
  // SDKs give any schema to a point without buckets.
  const isEmpty = delta.positiveBuckets.length + delta.negativeBuckets.length === 0;
  const schema = isEmpty ? total.schema : Math.min(total.schema, delta.schema);
  const [positiveSpans, positiveBuckets] = addedBuckets([total, delta], "positive", schema);
  const [negativeSpans, negativeBuckets] = addedBuckets([total, delta], "negative", schema);
  return {
    ...total,
    isFloat: total.isFloat || delta.isFloat,
    schema,
    count: total.count + delta.count,
    zeroCount: total.zeroCount + delta.zeroCount,
    sum: total.sum + delta.sum,
    positiveSpans,
    positiveBuckets,
    negativeSpans,
    negativeBuckets,
  };
}

function areAlike(left: Histogram, right: Histogram): boolean {
  return (
    left.zeroThreshold === right.zeroThreshold &&
    (left.schema === CUSTOM_BUCKETS_SCHEMA) === (right.schema === CUSTOM_BUCKETS_SCHEMA) &&
    left.customValues.join() === right.customValues.join()
  );
}

function addedBuckets(
  histograms: readonly Histogram[],
  side: "positive" | "negative",
  schema: number,
): [BucketSpan[], number[]] {
  const sums = new Map<number, number>();
  for (const histogram of histograms) {
    let [index, at] = [0, 0];
    for (const { offset, length } of histogram[`${side}Spans`]) {
      index += offset;
      for (const end = index + length; index < end; index++) {
        // Bucket i ends at base^i, so indexes are rounded up.
        const target = Math.ceil(index / 2 ** (histogram.schema - schema));
        sums.set(target, (sums.get(target) ?? 0) + (histogram[`${side}Buckets`][at++] ?? 0));
      }
    }
  }
  const sorted = [...sums].sort(([left], [right]) => left - right);
  const spans: { offset: number; length: number }[] = [];
  let next = 0;
  for (const [index] of sorted) {
    const span = spans.at(-1);
    if (span !== undefined && index === next) span.length++;
    else spans.push({ offset: index - next, length: 1 });
    next = index + 1;
  }
  return [spans, sorted.map(([, count]) => count)];
}
