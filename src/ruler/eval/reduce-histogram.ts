/** `reduce_native_histogram_over_max_buckets` for the results of rules. The kernel does the same for pushes. */
import type { BucketSpan, Histogram } from "../../model/histogram.ts";

const SCHEMA_MIN = -4;

function bucketCount({ positiveBuckets, negativeBuckets }: Histogram): number {
  return positiveBuckets.length + negativeBuckets.length;
}

/** Unchanged if no schema has so few buckets, or if they are custom ones. */
export function reducedTo(bucketsMax: number, histogram: Histogram): Histogram {
  let reduced = histogram;
  while (bucketCount(reduced) > bucketsMax) {
    if (reduced.schema <= SCHEMA_MIN) return histogram;
    const [positiveSpans, positiveBuckets] = halved(reduced.positiveSpans, reduced.positiveBuckets);
    const [negativeSpans, negativeBuckets] = halved(reduced.negativeSpans, reduced.negativeBuckets);
    const schema = reduced.schema - 1;
    reduced = {
      ...histogram,
      schema,
      positiveSpans,
      positiveBuckets,
      negativeSpans,
      negativeBuckets,
    };
  }
  return reduced;
}

function halved(spans: readonly BucketSpan[], counts: readonly number[]): [BucketSpan[], number[]] {
  const merged = new Map<number, number>();
  let [index, at] = [0, 0];
  for (const { offset, length } of spans) {
    index += offset;
    for (const end = index + length; index < end; index++) {
      // Bucket i ends at base^i, so indexes are rounded up.
      const target = (index + 1) >> 1;
      merged.set(target, (merged.get(target) ?? 0) + (counts[at++] ?? 0));
    }
  }
  const result: { offset: number; length: number }[] = [];
  let next = 0;
  for (const target of merged.keys()) {
    const last = result.at(-1);
    if (last !== undefined && target === next) last.length++;
    else result.push({ offset: target - next, length: 1 });
    next = target + 1;
  }
  return [result, [...merged.values()]];
}
