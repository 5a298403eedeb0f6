/** Reads what is stored of a rule's series, with the revision that wins at each time. */
import type { Work } from "../../base/work.ts";
import { REVISION_LABEL } from "../../model/hidden-labels.ts";
import type { BucketSpan, Histogram } from "../../model/histogram.ts";
import type { Label, Labels } from "../../model/labels.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { partsOfSeries } from "../../storage/hidden-parts.ts";
import { SymbolTexts } from "../../storage/symbol-texts.ts";
import { histogramAt, rankAt, SampleCodec, type Samples } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import { decodeHistogram } from "../../wire/histogram.ts";
import { labelsKey } from "../eval/label-sets.ts";
import type { Point } from "../eval/rule-io.ts";
import type { Span } from "./steps.ts";

export type Value = Point["value"];

export interface StoredSeries {
  readonly labels: Labels;
  /** The keys are times. */
  readonly samples: ReadonlyMap<number, { readonly value: Value; readonly revision: number }>;
}

const SERIES_BYTES = 600;
const SAMPLE_BYTES = 100;
const HISTOGRAM_BYTES_PER_BYTE = 8;

let codec: SampleCodec | undefined;

/** Returns the series by `labelsKey`. `reserve` is told of the memory that each takes, and may throw. */
export function* storedSamples(
  set: EncodedSeriesSet,
  [minTimeMs, maxTimeMs]: Span,
  reserve: (bytes: number) => void,
): Work<Map<string, StoredSeries>> {
  const texts = new SymbolTexts(set);
  const all = new Map<string, StoredSeries>();
  for (const group of yield* partsOfSeries(set)) {
    // OTLP points are a sender's.
    const parts = group.filter(({ otlp }) => otlp === "").sort((a, b) => a.revision - b.revision);
    if (parts[0] === undefined) continue;
    const samples = new Map<number, { value: Value; revision: number }>();
    for (const { series, revision } of parts) {
      const decoded = (codec ??= new SampleCodec()).decode(
        chunksOf(set, series, { minTimeMs, maxTimeMs }),
      );
      const before = samples.size;
      decoded.times.forEach((timeMs, at) => {
        if (timeMs < minTimeMs || timeMs > maxTimeMs) return;
        samples.set(timeMs, { value: valueAt(decoded, at), revision });
      });
      const histogramBytes = HISTOGRAM_BYTES_PER_BYTE * (decoded.histograms?.bytes.length ?? 0);
      reserve(SERIES_BYTES + SAMPLE_BYTES * (samples.size - before) + histogramBytes);
    }
    const labels: Label[] = [];
    const { series } = parts[0];
    for (let at = set.labelOffsets[series]!; at < set.labelOffsets[series + 1]!; at++) {
      const name = texts.text(set.labels[2 * at]!);
      if (name !== REVISION_LABEL)
        labels.push({ name, value: texts.text(set.labels[2 * at + 1]!) });
    }
    all.set(labelsKey(labels), { labels, samples });
    yield;
  }
  return all;
}

function valueAt(samples: Samples, at: number): Value {
  if (rankAt(samples, at) === 0) return "stale";
  const message = histogramAt(samples, at);
  return message === undefined ? samples.values[at]! : decodeHistogram(message).histogram;
}

/** Storage adds empty buckets to histograms and decides their reset hints, so neither counts. */
export function isSameValue(left: Value, right: Value): boolean {
  if (typeof left !== "object" || typeof right !== "object") return Object.is(left, right);
  return textOf(left) === textOf(right);
}

function textOf(histogram: Histogram): string {
  const { schema, zeroThreshold, zeroCount, count, sum, customValues } = histogram;
  const positive = filledBuckets(histogram.positiveSpans, histogram.positiveBuckets);
  const negative = filledBuckets(histogram.negativeSpans, histogram.negativeBuckets);
  return [schema, zeroThreshold, zeroCount, count, sum, customValues, positive, negative].join(";");
}

function filledBuckets(spans: readonly BucketSpan[], counts: readonly number[]): number[] {
  const pairs: number[] = [];
  let [index, at] = [0, 0];
  for (const { offset, length } of spans) {
    index += offset;
    for (const end = index + length; index < end; index++, at++)
      if (counts[at] !== 0) pairs.push(index, counts[at]!);
  }
  return pairs;
}
