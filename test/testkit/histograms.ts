import * as fc from "fast-check";
import {
  type BucketSpan,
  CUSTOM_BUCKETS_SCHEMA,
  type Histogram,
  type HistogramColumn,
  RESET_HINT,
} from "../../src/model/histogram.ts";
import { decodeHistogram, encodeHistogram } from "../../src/wire/histogram.ts";

/** A valid histogram. Unless given, buckets lie in one span from index 0 and the count is their total. */
export function histogram(fields: Partial<Histogram> = {}): Histogram {
  const { positiveBuckets = [], negativeBuckets = [], zeroCount = 0 } = fields;
  const spanOf = ({ length }: readonly number[]) => (length === 0 ? [] : [{ offset: 0, length }]);
  return {
    isFloat: false,
    resetHint: RESET_HINT.unknown,
    schema: 0,
    zeroThreshold: 0,
    zeroCount,
    count: [...positiveBuckets, ...negativeBuckets].reduce((a, b) => a + b, zeroCount),
    sum: 0,
    positiveSpans: spanOf(positiveBuckets),
    negativeSpans: spanOf(negativeBuckets),
    positiveBuckets,
    negativeBuckets,
    customValues: [],
    ...fields,
  };
}

/** For end-to-end tests, which import nothing from src/. */
export const histogramMessage = encodeHistogram;

export const STALE_HISTOGRAM = histogram({ sum: Number.NaN, isStale: true });

export type MixedSample = readonly [timeMs: number, value: number | Histogram];

export interface SampleColumns {
  readonly timestampsMs: BigInt64Array;
  readonly values: Float64Array;
  readonly histograms?: HistogramColumn | undefined;
}

/** Samples as a batch holds them. */
export function sampleColumns(samples: readonly MixedSample[]) {
  const values = new Float64Array(samples.length);
  const offsets = new Uint32Array(samples.length + 1);
  const messages = samples.map(([timeMs, value], i) => {
    const isFloat = typeof value === "number";
    values[i] = isFloat ? value : value.sum;
    if (!isFloat && value.isStale) new BigUint64Array(values.buffer)[i] = 0x7ff0000000000002n;
    const message = isFloat ? new Uint8Array(0) : encodeHistogram(value, timeMs);
    offsets[i + 1] = offsets[i]! + message.length;
    return message;
  });
  return {
    timestampsMs: BigInt64Array.from(samples, ([timeMs]) => BigInt(timeMs)),
    values,
    histograms: { offsets, bytes: new Uint8Array(Buffer.concat(messages)) },
  };
}

export function samplesOf({ timestampsMs, values, histograms }: SampleColumns): MixedSample[] {
  return Array.from(timestampsMs, (timeMs, i) => {
    const message = histograms?.bytes.subarray(histograms.offsets[i], histograms.offsets[i + 1]);
    return [Number(timeMs), message?.length ? decodeHistogram(message).histogram : values[i]!];
  });
}

/** What a histogram says, without what storage may change: empty buckets, spans, and hints other than "gauge". */
export function meaningOf(one: Histogram) {
  if (one.isStale) return "stale";
  const { isFloat, schema, zeroThreshold, zeroCount, count, sum, customValues } = one;
  return {
    ...{ isFloat, schema, zeroThreshold, zeroCount, count, sum, customValues },
    isGauge: one.resetHint === RESET_HINT.gauge,
    positive: bucketsOf(one.positiveSpans, one.positiveBuckets),
    negative: bucketsOf(one.negativeSpans, one.negativeBuckets),
  };
}

/** [index, count] of the buckets that are not empty. */
function bucketsOf(spans: readonly BucketSpan[], counts: readonly number[]): [number, number][] {
  const buckets: [number, number][] = [];
  let index = 0;
  for (const { offset, length } of spans) {
    index += offset;
    for (let i = 0; i < length; i++) buckets.push([index++, counts[buckets.length]!]);
  }
  return buckets.filter(([, count]) => count !== 0);
}

function spansOf(indexes: readonly number[]): BucketSpan[] {
  const spans: { offset: number; length: number }[] = [];
  let next = 0;
  for (const index of indexes) {
    const last = spans.at(-1);
    if (last !== undefined && index === next) last.length++;
    else spans.push({ offset: index - next, length: 1 });
    next = index + 1;
  }
  return spans;
}

const shapes = fc.record({
  isFloat: fc.boolean(),
  isGauge: fc.nat(4).map((n) => n === 0),
  schema: fc.constantFrom(-4, -1, 0, 0, 1, 3, 3, 8, CUSTOM_BUCKETS_SCHEMA),
  zeroThreshold: fc.constantFrom(0, 2 ** -128, 0.001),
  customValues: fc.constantFrom([0.1, 0.5, 1, 5, 10], [-1, 0, 0.0025, 1e9]),
});

const observations = fc.array(
  fc.tuple(fc.constantFrom(1, 1, 1, 0, -1), fc.integer({ min: -2, max: 12 }), fc.nat(2000)),
  { maxLength: 6 },
);

type Shape = typeof shapes extends fc.Arbitrary<infer T> ? T : never;
type Observed = readonly (readonly [sign: number, index: number, count: number])[];

function histogramOf({ isGauge, customValues, ...shape }: Shape, observed: Observed): Histogram {
  const isCustom = shape.schema === CUSTOM_BUCKETS_SCHEMA;
  const sides = new Map([1, 0, -1].map((sign) => [sign, new Map<number, number>()]));
  let sum = 0;
  for (const [sign, index, count] of observed) {
    const side = sides.get(isCustom ? 1 : sign)!;
    const at = isCustom ? Math.abs(index) % (customValues.length + 1) : index;
    side.set(at, (side.get(at) ?? 0) + (shape.isFloat ? count / 8 : count));
    sum += sign * count * 1.1 ** index;
  }
  const indexes = (sign: number) => [...sides.get(sign)!.keys()].sort((a, b) => a - b);
  const counts = (sign: number) => indexes(sign).map((index) => sides.get(sign)!.get(index)!);
  return histogram({
    ...shape,
    ...(isCustom ? { customValues, zeroThreshold: 0 } : {}),
    resetHint: isGauge ? RESET_HINT.gauge : RESET_HINT.unknown,
    sum,
    zeroCount: counts(0).reduce((a, b) => a + b, 0),
    positiveSpans: spansOf(indexes(1)),
    positiveBuckets: counts(1),
    negativeSpans: spansOf(indexes(-1)),
    negativeBuckets: counts(-1),
  });
}

export const anyHistogram: fc.Arbitrary<Histogram> = fc
  .tuple(shapes, observations)
  .map(([shape, observed]) => histogramOf(shape, observed));

/** The values of one series: mostly growing and gaining buckets, with resets, changes of shape and stale markers. */
export function histogramRuns(maxLength = 30): fc.Arbitrary<Histogram[]> {
  const steps = fc.array(fc.tuple(fc.nat(19), shapes, observations), {
    minLength: 1,
    maxLength,
    size: "max",
  });
  return steps.map((all) => {
    let shape = all[0]![1];
    let observed: Observed = [];
    return all.map(([event, other, more]) => {
      if (event === 19) return { ...STALE_HISTOGRAM, isFloat: shape.isFloat };
      if (event === 18) shape = other;
      observed = event === 17 || shape.isGauge ? more : [...observed, ...more];
      return histogramOf(shape, observed);
    });
  });
}
