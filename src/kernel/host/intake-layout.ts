/** What kernel/assembly/intake/remote-write.ts exports, and the names of its codes. */

import * as Code from "../layout/intake-codes.ts";
import * as Control from "../layout/intake-control.ts";

export interface IntakeExports {
  intakeStart(seedLow: number, seedHigh: number): number;
  intakeInput(which: number, lengthBytes: number): number;
  intakeOutput(which: number): number;
  intake(bodyBytes: number): number;
  resumeIntake(): number;
  setIntakeStep(bytes: number): void;
  intakeGuardsIntact(): number;
  extraLabelsInput(lengthBytes: number): number;
  setRelabels(on: boolean): void;
  setOtlpParts(on: boolean): void;
  relabelOutput(lengthBytes: number): number;
  knownSeriesLimit(max: number): void;
  knownSeriesCount(): number;
  forgetHaPairs(tenantNumber: number): void;
  intakeLargestBuffer(): number;
  sweepKnownSeries(part: number, parts: number): number;
  memoryUsed(): number;
  memoryTouched(): number;
  setHardLimit(bytes: number): void;
}

export const FORMATS = {
  "1.0": Control.FORMAT_V1,
  "2.0": Control.FORMAT_V2,
  "1.0-uncompressed": Control.FORMAT_V1_UNCOMPRESSED,
} as const;

/**
 * Remote write versions. "1.0-uncompressed" is for bodies that this process translates from another protocol: its TimeSeries may
 * have `int64 created_timestamp = 6`, with the meaning it has in 2.0.
 */
export type IntakeFormat = keyof typeof FORMATS;

/** Ascending. */
export const REJECT_CODES = {
  "missing-metric-name": Code.METRIC_NAME_MISSING,
  "metric-name-invalid": Code.METRIC_NAME_INVALID,
  "max-label-names-per-series": Code.TOO_MANY_LABELS,
  "max-label-names-per-info-series": Code.TOO_MANY_INFO_LABELS,
  "label-invalid": Code.LABEL_NAME_INVALID,
  "label-name-too-long": Code.LABEL_NAME_TOO_LONG,
  "label-value-invalid": Code.LABEL_VALUE_INVALID,
  "label-value-too-long": Code.LABEL_VALUE_TOO_LONG,
  "duplicate-label-names": Code.LABEL_DUPLICATE,
  "too-far-in-future": Code.TOO_FAR_IN_FUTURE,
  "too-far-in-past": Code.TOO_FAR_IN_PAST,
  "sample-duplicate-timestamp": Code.DUPLICATE_TIMESTAMPS,
  "label-reserved": Code.LABEL_HIDDEN,
  "invalid-native-histogram-schema": Code.INVALID_SCHEMA,
  "max-native-histogram-buckets": Code.TOO_MANY_BUCKETS,
  "not-reducible-native-histogram": Code.NOT_REDUCIBLE,
  "native-histogram-custom-buckets-not-reducible": Code.CUSTOM_NOT_REDUCIBLE,
  "native-histogram-count-mismatch": Code.COUNT_MISMATCH,
  "native-histogram-count-not-big-enough": Code.COUNT_TOO_SMALL,
  "native-histogram-negative-bucket-count": Code.NEGATIVE_BUCKET,
  "native-histogram-span-negative-offset": Code.NEGATIVE_OFFSET,
  "native-histogram-spans-buckets-mismatch": Code.SPANS_MISMATCH,
  "native-histogram-custom-buckets-mismatch": Code.BOUNDS_MISMATCH,
  "native-histogram-custom-buckets-invalid": Code.BOUNDS_UNORDERED,
  "native-histogram-custom-buckets-infinite": Code.BOUNDS_INFINITE,
  "native-histogram-invalid": Code.INVALID,
  "native-histograms-disabled": Code.HISTOGRAMS_DISABLED,
  "symbol-reference-invalid": Code.SYMBOL_REFERENCE_INVALID,
} as const;

export type RejectCode = keyof typeof REJECT_CODES;

export const FAILURES: Readonly<Record<number, IntakeFailure["kind"]>> = {
  [Code.BAD_SNAPPY]: "bad-snappy",
  [Code.TOO_LARGE]: "too-large",
  [Code.MALFORMED]: "malformed",
  [Code.TOO_MANY_SAMPLES]: "too-many-samples",
  [Code.WRONG_VERSION]: "wrong-version",
  [Code.FIRST_SYMBOL_NOT_EMPTY]: "first-symbol-not-empty",
  [Code.TOO_MANY_SYMBOLS]: "too-many-symbols",
  [Code.LABELS_TOO_LARGE]: "labels-too-large",
};
export const NO_TIME = -(2n ** 63n);

/** The body as a whole cannot be read; nothing of it counts. */
export interface IntakeFailure {
  readonly kind:
    | "bad-snappy"
    | "too-large"
    | "malformed"
    | "too-many-samples"
    | "wrong-version"
    | "first-symbol-not-empty"
    | "too-many-symbols"
    | "labels-too-large"
    | "out-of-memory";
  /** What the snappy block declares ("too-large"). */
  readonly declaredBytes: number;
  /** Where in the decoded bytes the field begins that is wrong ("malformed"). */
  readonly offsetBytes: number;
}
