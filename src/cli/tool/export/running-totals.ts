/** Adds up OTLP deltas, because `rate` in Prometheus needs running totals. */
import { ByteWriter } from "../../../base/byte-writer.ts";
import {
  type BucketSpan,
  CUSTOM_BUCKETS_SCHEMA,
  type Histogram,
  RESET_HINT,
} from "../../../model/histogram.ts";
import { histogramAt, rankAt, type Samples } from "../../../tsdb/block/sample-codec.ts";
import { decodeHistogram, encodeHistogram, STALE_BITS } from "../../../wire/histogram.ts";

export type Total = number | Histogram;

const NO_BUCKETS = {
  positiveSpans: [],
  positiveBuckets: [],
  negativeSpans: [],
  negativeBuckets: [],
};

/**
 * Returns the total after each delta, and the last one. With `zeroMs`, which lies before the deltas, a zero comes first, so that the
 * first delta counts too. A stale marker stays, and a delta that is not finite is left out, because it would spoil all later totals.
 */
export function runningTotals(
  deltas: Samples,
  before: Total | undefined,
  zeroMs: number | undefined,
): { readonly samples: Samples; readonly last: Total | undefined } {
  const times: number[] = [];
  const values = new Float64Array(deltas.times.length + 1);
  const offsets = [0];
  const messages = new ByteWriter();
  const put = (timeMs: number, total: Total | "stale"): void => {
    if (total === "stale") new BigUint64Array(values.buffer)[times.length] = STALE_BITS;
    else values[times.length] = typeof total === "number" ? total : total.sum;
    if (typeof total === "object") messages.append(encodeHistogram(total));
    times.push(timeMs);
    offsets.push(messages.length);
  };
  let last = before;
  for (const [at, timeMs] of deltas.times.entries()) {
    const [message, value] = [histogramAt(deltas, at), deltas.values[at] as number];
    if (rankAt(deltas, at) === 0) put(timeMs, "stale");
    if (!Number.isFinite(value)) continue;
    const delta = message === undefined ? value : decodeHistogram(message).histogram;
    if (times.length === 0 && zeroMs !== undefined) put(zeroMs, zeroFor(delta));
    last = added(last, delta);
    put(timeMs, last);
  }
  const histograms = { offsets: Uint32Array.from(offsets), bytes: messages.written };
  const floats = { times: Float64Array.from(times), values: values.subarray(0, times.length) };
  return { samples: messages.length === 0 ? floats : { ...floats, histograms }, last };
}

function zeroFor(delta: Total): Total {
  if (typeof delta === "number") return 0;
  return { ...delta, ...NO_BUCKETS, resetHint: RESET_HINT.unknown, count: 0, zeroCount: 0, sum: 0 };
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
