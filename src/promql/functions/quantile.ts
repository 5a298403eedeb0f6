/** Quantiles of values and fractions of classic histograms, as Prometheus calculates them. */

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
