/** Quantiles of values and of classic histograms, as Prometheus calculates them. */
import type { RaisedBuckets } from "../engine/monotonicity-info.ts";

/** Ascending, NaN first. Sorts in place. */
export function sortValues(values: Float64Array): Float64Array {
  values.sort();
  // TypedArray sort puts NaN last.
  let numbers = values.length;
  while (numbers > 0 && Number.isNaN(values[numbers - 1]!)) numbers--;
  if (numbers < values.length) {
    values.copyWithin(values.length - numbers, 0, numbers);
    values.fill(Number.NaN, 0, values.length - numbers);
  }
  return values;
}

export function quantileOfSorted(q: number, sorted: Float64Array): number {
  if (sorted.length === 0 || Number.isNaN(q)) return Number.NaN;
  if (q < 0) return Number.NEGATIVE_INFINITY;
  if (q > 1) return Number.POSITIVE_INFINITY;
  const rank = q * (sorted.length - 1);
  const lower = Math.max(0, Math.floor(rank));
  const upper = Math.min(sorted.length - 1, lower + 1);
  const weight = rank - Math.floor(rank);
  return sorted[lower]! * (1 - weight) + sorted[upper]! * weight;
}

/** The buckets of a classic histogram at one step, in columns that are used again for the next. */
export class Buckets {
  length = 0;
  readonly bounds: number[] = [];
  readonly counts: number[] = [];

  /** In ascending order of bounds. The counts of equal bounds are added up. */
  add(upperBound: number, count: number): void {
    if (this.length > 0 && this.bounds[this.length - 1] === upperBound) {
      this.counts[this.length - 1]! += count;
      return;
    }
    this.bounds[this.length] = upperBound;
    this.counts[this.length++] = count;
  }

  get hasInfinity(): boolean {
    return this.length > 0 && this.bounds[this.length - 1] === Number.POSITIVE_INFINITY;
  }
}

/** Relative differences of neighbouring buckets below this are taken for rounding errors. */
const SMALL_DELTA = 1e-12;

/** Changes `buckets`. `raised`: where counts fell from one bucket to the next. */
export function bucketQuantile(
  q: number,
  buckets: Buckets,
): { value: number; raised?: RaisedBuckets | undefined } {
  if (Number.isNaN(q)) return { value: Number.NaN };
  if (q < 0) return { value: Number.NEGATIVE_INFINITY };
  if (q > 1) return { value: Number.POSITIVE_INFINITY };
  if (!buckets.hasInfinity) return { value: Number.NaN };
  const raised = makeMonotonic(buckets);
  const { bounds, counts } = buckets;
  const last = buckets.length - 1;
  if (last < 1) return { value: Number.NaN };
  const observations = counts[last]!;
  if (observations === 0) return { value: Number.NaN };
  let rank = q * observations;
  let index = 0;
  while (index < last && !(counts[index]! >= rank)) index++;
  if (index === last) return { value: bounds[last - 1]!, raised };
  const end = bounds[index]!;
  if (index === 0 && end <= 0) return { value: end, raised };
  let start = 0;
  let count = counts[index]!;
  if (index > 0) {
    start = bounds[index - 1]!;
    count -= counts[index - 1]!;
    rank -= counts[index - 1]!;
  }
  return { value: start + (end - start) * (rank / count), raised };
}

/** The fraction of observations in [lower, upper], interpolated linearly within buckets. */
export function bucketFraction(lower: number, upper: number, buckets: Buckets): number {
  if (!buckets.hasInfinity) return Number.NaN;
  const count = buckets.counts[buckets.length - 1]!;
  if (count === 0 || Number.isNaN(lower) || Number.isNaN(upper)) return Number.NaN;
  if (lower >= upper) return 0;
  return (rankOf(upper, buckets, count) - rankOf(lower, buckets, count)) / count;
}

/** How many observations lie below `value`. */
function rankOf(value: number, { bounds, counts, length }: Buckets, count: number): number {
  let rank = 0;
  // Observations are taken to be positive if the first bound is.
  let lowerBound = bounds[0]! > 0 ? 0 : Number.NEGATIVE_INFINITY;
  for (let i = 0; i < length; i++) {
    const upperBound = bounds[i]!;
    const upTo = counts[i]!;
    if (lowerBound >= value) return Math.min(rank, count);
    if (upperBound > value) {
      // All of a bucket without a lower bound lies below any finite value.
      const share = lowerBound === -Infinity ? 1 : (value - lowerBound) / (upperBound - lowerBound);
      const inside = rank + (upTo - rank) * share;
      return inside > count ? count : inside;
    }
    rank = upTo;
    lowerBound = upperBound;
  }
  return count;
}

function makeMonotonic({ bounds, counts, length }: Buckets): RaisedBuckets | undefined {
  let raised: RaisedBuckets | undefined;
  let previous = counts[0]!;
  for (let i = 1; i < length; i++) {
    const count = counts[i]!;
    if (count === previous) continue;
    if (almostEqual(previous, count)) {
      counts[i] = previous;
    } else if (count < previous) {
      counts[i] = previous;
      raised = {
        minBound: raised?.minBound ?? bounds[i]!,
        maxBound: bounds[i]!,
        maxDifference: Math.max(raised?.maxDifference ?? 0, previous - count),
      };
    } else {
      previous = count;
    }
  }
  return raised;
}

function almostEqual(a: number, b: number): boolean {
  if (Number.isNaN(a) && Number.isNaN(b)) return true;
  const sum = Math.abs(a) + Math.abs(b);
  const difference = Math.abs(a - b);
  const smallestNormal = 2.2250738585072014e-308;
  if (a === 0 || b === 0 || sum < smallestNormal) return difference < SMALL_DELTA * smallestNormal;
  return difference / Math.min(sum, Number.MAX_VALUE) < SMALL_DELTA;
}
