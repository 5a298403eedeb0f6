/** A native histogram as an object, for code outside the hot paths. Field meanings are those of Prometheus' specification. */
export interface Histogram {
  /** Counts may be fractional. Integer and float histograms have different chunk encodings. */
  readonly isFloat: boolean;
  readonly resetHint: ResetHint;
  /** -4 to 8, or CUSTOM_BUCKETS_SCHEMA. */
  readonly schema: number;
  readonly zeroThreshold: number;
  readonly zeroCount: number;
  readonly count: number;
  readonly sum: number;
  /** The sum is the staleness marker, whose bits a JavaScript number may not keep. */
  readonly isStale?: boolean;
  readonly positiveSpans: readonly BucketSpan[];
  readonly negativeSpans: readonly BucketSpan[];
  /** The count of each bucket that the spans list; not deltas. */
  readonly positiveBuckets: readonly number[];
  readonly negativeBuckets: readonly number[];
  /** Upper bounds of custom buckets, without +Inf. */
  readonly customValues: readonly number[];
}

/** `offset` is the gap to the previous span, or the first bucket's index. */
export interface BucketSpan {
  readonly offset: number;
  readonly length: number;
}

export const CUSTOM_BUCKETS_SCHEMA = -53;

/** The numbers of remote write. Chunk headers use others. */
export const RESET_HINT = { unknown: 0, reset: 1, noReset: 2, gauge: 3 } as const;

export type ResetHint = (typeof RESET_HINT)[keyof typeof RESET_HINT];

/**
 * The histograms among a column of samples, without loss. Sample s is a histogram if bytes[offsets[s] .. offsets[s + 1]] is not
 * empty: a valid `Histogram` message of remote write. Its time is in the samples' time column, which overrides the message's, and
 * the value column has its sum.
 */
export interface HistogramColumn {
  readonly offsets: Uint32Array;
  readonly bytes: Uint8Array;
}
