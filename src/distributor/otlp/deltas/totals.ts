/** Adds a delta point to a running total. Totals are never changed in place. */
import type { Buckets, DataPoint } from "../../../wire/otlp/data-point.ts";
import type { MetricKind } from "../../../wire/otlp/request.ts";
import { inBuckets } from "../histograms.ts";

export type Total = Pick<DataPoint, "value" | "distribution">;

const SCALE_MIN = -4;
const SCALE_MAX = 8;
/** For each sign, as in the SDKs. */
const BUCKETS_MAX = 160;
/** No float is above 2^1024 or below 2^-1074. */
const EXPONENT_MAX = 1100;
const NO_BUCKETS: Buckets = { offset: 0, counts: [] };
const EMPTY: Total["distribution"] = {
  count: 0,
  positive: NO_BUCKETS,
  negative: NO_BUCKETS,
  bounds: [],
  // A scale may only fall: Prometheus takes a rise for a counter reset.
  scale: SCALE_MAX,
  zeroCount: 0,
  quantiles: [],
};

export function sumTotal(value: number): Total {
  return { value, distribution: EMPTY };
}

/** The zero to which this point can be added. */
export function zeroFor({ value, distribution: { bounds } }: Total): Total {
  const distribution =
    bounds.length === 0
      ? EMPTY
      : {
          ...EMPTY,
          bounds,
          positive: { offset: 0, counts: new Array<number>(bounds.length + 1).fill(0) },
        };
  return { value: value === undefined ? undefined : 0, distribution };
}

export function haveSameBounds(left: Total, right: Total): boolean {
  const [own, other] = [left.distribution.bounds, right.distribution.bounds];
  return own.length === other.length && own.every((bound, at) => bound === other[at]);
}

/** Why this delta would spoil every later total, if so. */
export function deltaProblem(
  kind: MetricKind,
  isCounter: boolean,
  { value = 0, distribution }: Total,
): string | undefined {
  if (!Number.isFinite(value)) return `a delta of ${value} cannot be added up`;
  if (kind === "sum") {
    return isCounter && value < 0 ? `a monotonic sum has the negative delta ${value}` : undefined;
  }
  const { positive, negative, scale } = distribution;
  if (kind === "histogram") return undefined;
  const isInRange = [positive, negative]
    .flatMap((buckets) => rangeOf([trimmed(buckets)], () => 0) ?? [])
    .every((index) => Math.abs(index) <= EXPONENT_MAX * 2 ** scale + 1);
  return isInRange ? undefined : "it has a bucket beyond the range of a float";
}

/** Explicit histograms must have the same bounds. */
export function add(kind: MetricKind, total: Total, delta: Total): Total {
  const value = delta.value === undefined ? total.value : (total.value ?? 0) + delta.value;
  if (kind === "sum") return { value, distribution: EMPTY };
  const [own, other] = [total.distribution, delta.distribution];
  const count = own.count + other.count;
  if (kind === "histogram") {
    const added = other.positive.counts.length === 0 ? [other.count] : other.positive.counts;
    const counts = added.map((one, at) => one + (own.positive.counts[at] ?? 0));
    return { value, distribution: { ...own, count, positive: { offset: 0, counts } } };
  }
  const scales = [own.scale, other.scale];
  const positive = [own.positive, trimmed(other.positive)];
  const negative = [own.negative, trimmed(other.negative)];
  // SDKs give any scale to a point without buckets.
  let scale = inBuckets(other) === other.zeroCount ? own.scale : Math.min(own.scale, other.scale);
  const shiftOf = (at: number): number => (scales[at] as number) - scale;
  const fits = (parts: readonly Buckets[]): boolean => {
    const [low, high] = rangeOf(parts, shiftOf) ?? [0, 0];
    return parts.some(({ counts }) => high - low < Math.max(BUCKETS_MAX, counts.length));
  };
  while (scale > SCALE_MIN && !(fits(positive) && fits(negative))) scale--;
  const distribution = {
    ...EMPTY,
    count,
    scale,
    zeroCount: own.zeroCount + other.zeroCount,
    positive: merged(positive, shiftOf),
    negative: merged(negative, shiftOf),
  };
  return { value, distribution };
}

/** Returns that share of a delta. Its counts may be fractions. */
export function shareOf({ value, distribution }: Total, share: number): Total {
  const { count, zeroCount, positive, negative } = distribution;
  const part = ({ offset, counts }: Buckets): Buckets => ({
    offset,
    counts: counts.map((one) => one * share),
  });
  return {
    value: value === undefined ? undefined : value * share,
    distribution: {
      ...distribution,
      count: count * share,
      zeroCount: zeroCount * share,
      positive: part(positive),
      negative: part(negative),
    },
  };
}

export function bucketCount({ distribution: { positive, negative, bounds } }: Total): number {
  return positive.counts.length + negative.counts.length + bounds.length;
}

function trimmed({ offset, counts }: Buckets): Buckets {
  const first = counts.findIndex((count) => count > 0);
  if (first < 0) return NO_BUCKETS;
  const end = counts.findLastIndex((count) => count > 0) + 1;
  return { offset: offset + first, counts: counts.slice(first, end) };
}

/** By how much the scale of the part at this position falls. */
type ShiftOf = (at: number) => number;

/** 2^32 already merges all buckets of one sign. */
function lowered(index: number, shift: number): number {
  return Math.floor(index / 2 ** Math.min(shift, 32));
}

function rangeOf(parts: readonly Buckets[], shiftOf: ShiftOf): [number, number] | undefined {
  let [low, high] = [Infinity, -Infinity];
  for (const [at, { offset, counts }] of parts.entries()) {
    if (counts.length === 0) continue;
    low = Math.min(low, lowered(offset, shiftOf(at)));
    high = Math.max(high, lowered(offset + counts.length - 1, shiftOf(at)));
  }
  return low > high ? undefined : [low, high];
}

function merged(parts: readonly Buckets[], shiftOf: ShiftOf): Buckets {
  const range = rangeOf(parts, shiftOf);
  if (range === undefined) return NO_BUCKETS;
  const [low, high] = range;
  const sums = new Array<number>(high - low + 1).fill(0);
  for (const [part, { offset, counts }] of parts.entries()) {
    for (const [at, count] of counts.entries()) {
      const index = lowered(offset + at, shiftOf(part)) - low;
      sums[index] = (sums[index] as number) + count;
    }
  }
  return { offset: low, counts: sums };
}
