/** Reads a query's histogram record (layout/float-histogram.ts) into the fields of a float histogram. */
import * as Layout from "../layout/float-histogram.ts";
import type { HistogramRecord } from "./histogram-row.ts";

interface Span {
  offset: number;
  length: number;
}

export interface FloatHistogram {
  readonly isFloat: true;
  /** Unknown or gauge: whether a counter was reset is for the head to detect. */
  readonly resetHint: 0 | 3;
  readonly schema: number;
  readonly zeroThreshold: number;
  readonly zeroCount: number;
  readonly count: number;
  readonly sum: number;
  readonly positiveSpans: readonly Span[];
  readonly negativeSpans: readonly Span[];
  readonly positiveBuckets: readonly number[];
  readonly negativeBuckets: readonly number[];
  readonly customValues: readonly number[];
}

const GAUGE = 3;

export function histogramOfRecord(record: HistogramRecord): FloatHistogram {
  const view = new DataView(record.buffer, record.byteOffset, record.length);
  const word = (at: number): number => view.getInt32(at, true);
  const float = (at: number): number => view.getFloat64(at, true);
  const floats = (at: number, length: number): number[] =>
    Array.from({ length }, (_, i) => float(at + 8 * i));
  const positives = word(Layout.POSITIVES);
  const negatives = word(Layout.NEGATIVES);
  const indexesAt = Layout.COUNTS + 8 * (positives + negatives);
  const spans = (first: number, length: number): Span[] =>
    spansOf(Array.from({ length }, (_, i) => word(indexesAt + 4 * (first + i))));
  const boundsAt = indexesAt + 8 * Math.ceil((positives + negatives) / 2);
  return {
    isFloat: true,
    resetHint: word(Layout.HINT) === GAUGE ? GAUGE : 0,
    schema: word(Layout.SCHEMA),
    zeroThreshold: float(Layout.THRESHOLD),
    zeroCount: float(Layout.ZERO_COUNT),
    count: float(Layout.COUNT),
    sum: float(Layout.SUM),
    positiveSpans: spans(0, positives),
    negativeSpans: spans(positives, negatives),
    positiveBuckets: floats(Layout.COUNTS, positives),
    negativeBuckets: floats(Layout.COUNTS + 8 * positives, negatives),
    customValues: floats(boundsAt, word(Layout.CUSTOMS)),
  };
}

function spansOf(indexes: readonly number[]): Span[] {
  const spans: Span[] = [];
  let next = 0;
  for (const index of indexes) {
    const last = spans.at(-1);
    if (last !== undefined && index === next) last.length++;
    else spans.push({ offset: index - next, length: 1 });
    next = index + 1;
  }
  return spans;
}
