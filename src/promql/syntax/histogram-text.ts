/** A native histogram as Prometheus prints it. */
import { exponentialBound } from "../../kernel/host/bucket-bounds.ts";
import { type BucketSpan, CUSTOM_BUCKETS_SCHEMA, type Histogram } from "../../model/histogram.ts";
import { formatShort } from "./go-text.ts";

/** `{count:3, sum:1.5, [-0.001,0.001]:1, (0.5,1]:2}`, without empty buckets. */
export function histogramText(histogram: Histogram): string {
  const { count, sum, zeroCount, zeroThreshold } = histogram;
  const countText = histogram.isFloat ? formatShort : String;
  const bound = (index: number, sign = 1): string =>
    formatShort(sign * upperBound(histogram, index));
  const negative = bucketsOf(histogram.negativeSpans, histogram.negativeBuckets).map(
    ([index, value]) => `[${bound(index, -1)},${bound(index - 1, -1)}):${countText(value)}`,
  );
  const zero = `[${formatShort(-zeroThreshold)},${formatShort(zeroThreshold)}]:${countText(zeroCount)}`;
  const positive = bucketsOf(histogram.positiveSpans, histogram.positiveBuckets).map(
    ([index, value]) => {
      const opening = index === 0 && histogram.schema === CUSTOM_BUCKETS_SCHEMA ? "[" : "(";
      return `${opening}${bound(index - 1)},${bound(index)}]:${countText(value)}`;
    },
  );
  const totals = [`count:${countText(count)}`, `sum:${formatShort(sum)}`];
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
