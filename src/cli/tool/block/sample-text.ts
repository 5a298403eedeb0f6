/** A sample's value as `promtool tsdb dump` prints it. */
import { exponentialBound } from "../../../kernel/host/bucket-bounds.ts";
import {
  type BucketSpan,
  CUSTOM_BUCKETS_SCHEMA,
  type Histogram,
} from "../../../model/histogram.ts";
import { formatFloat } from "../../../promql/syntax/go-text.ts";
import { histogramAt, type Samples } from "../../../tsdb/block/sample-codec.ts";
import { decodeHistogram } from "../../../wire/histogram.ts";

const GO_EXPONENT_MIN = 6;

export function sampleText(samples: Samples, index: number): string {
  const message = histogramAt(samples, index);
  if (message === undefined) return formatValue(samples.values[index] as number);
  return histogramText(decodeHistogram(message).histogram);
}

/** `{count:3, sum:1.5, [-0.001,0.001]:1, (0.5,1]:2}`, without empty buckets. */
function histogramText(histogram: Histogram): string {
  const { count, sum, zeroCount, zeroThreshold } = histogram;
  const countText = histogram.isFloat ? formatValue : String;
  const bound = (index: number, sign = 1): string =>
    formatValue(sign * upperBound(histogram, index));
  const negative = bucketsOf(histogram.negativeSpans, histogram.negativeBuckets).map(
    ([index, value]) => `[${bound(index, -1)},${bound(index - 1, -1)}):${countText(value)}`,
  );
  const zero = `[${formatValue(-zeroThreshold)},${formatValue(zeroThreshold)}]:${countText(zeroCount)}`;
  const positive = bucketsOf(histogram.positiveSpans, histogram.positiveBuckets).map(
    ([index, value]) => {
      const opening = index === 0 && histogram.schema === CUSTOM_BUCKETS_SCHEMA ? "[" : "(";
      return `${opening}${bound(index - 1)},${bound(index)}]:${countText(value)}`;
    },
  );
  const totals = [`count:${countText(count)}`, `sum:${formatValue(sum)}`];
  return `{${[...totals, ...negative.reverse(), ...(zeroCount === 0 ? [] : [zero]), ...positive].join(", ")}}`;
}

/** Index and count of the buckets that are not empty. */
function bucketsOf(spans: readonly BucketSpan[], counts: readonly number[]): [number, number][] {
  const buckets: [number, number][] = [];
  let index = 0;
  for (const { offset, length } of spans) {
    index += offset;
    for (let i = 0; i < length; i++) buckets.push([index++, counts[buckets.length] as number]);
  }
  return buckets.filter(([, count]) => count !== 0);
}

function upperBound({ schema, customValues }: Histogram, index: number): number {
  if (schema === CUSTOM_BUCKETS_SCHEMA) {
    return customValues[index] ?? (index < 0 ? -Infinity : Infinity);
  }
  return exponentialBound(index, schema);
}

/** Go's %g: the shortest digits, with an exponent from 1e6 on and below 1e-4. */
function formatValue(value: number): string {
  if (!Number.isFinite(value) || value === 0) return formatFloat(value);
  const [digits = "", power = "0"] = value.toExponential().split("e");
  const exponent = Number(power);
  if (exponent >= -4 && exponent < GO_EXPONENT_MIN) return formatFloat(value);
  return `${digits}e${exponent < 0 ? "-" : "+"}${String(Math.abs(exponent)).padStart(2, "0")}`;
}
