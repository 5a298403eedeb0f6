/** What kernel/assembly/intake/remote-write.ts exports, and its numbers and places, as they are drawn there. */

export interface IntakeExports {
  intakeStart(seedLow: number, seedHigh: number): number;
  intakeInput(which: number, lengthBytes: number): number;
  intakeOutput(which: number): number;
  intake(bodyBytes: number): number;
  resumeIntake(): number;
  setIntakeStep(bytes: number): void;
  intakeGuardsIntact(): number;
  setRelabels(on: boolean): void;
  relabelOutput(lengthBytes: number): number;
  frameRowsInput(count: number): number;
  encodeAllRows(): number;
  encodeChosenRows(count: number): number;
  frameAddress(): number;
  frameCapacity(): number;
  frameGuardsIntact(): number;
  knownSeriesLimit(max: number): void;
  knownSeriesCount(): number;
  forgetHaPairs(tenantNumber: number): void;
  intakeLargestBuffer(): number;
  sweepKnownSeries(part: number, parts: number): number;
  memoryUsed(): number;
}

export const INPUT = { body: 0, tenant: 1, wanted: 2, haLabels: 3, decoded: 4 };
export const OUTPUT = {
  decoded: 0,
  ids: 1,
  tokens: 2,
  offsets: 3,
  times: 4,
  values: 5,
  labels: 6,
  labelOffsets: 7,
  haPairs: 8,
  newHaPairs: 9,
  histogramBytes: 10,
  histogramOffsets: 11,
  exemplars: 12,
  metadata: 13,
  startAges: 14,
  symbols: 15,
};
/** The named fields of the control block (kernel/assembly/intake/report.ts). */
export const FIELD = {
  rowHistograms: 384,
  droppedHistograms: 388,
  ignoredHistograms: 392,
  reducedHistograms: 396,
  exemplarListBytes: 400,
  metadataListed: 404,
  startTimes: 408,
  excessExemplars: 412,
  excessMetadata: 416,
  symbolCount: 420,
  droppedExemplars: 424,
  labelBytes: 428,
  format: 448,
  histogramMode: 452,
  bucketsMax: 456,
  reducesBuckets: 460,
  isFirstPass: 464,
  generation: 468,
  minute: 472,
  wantsZeros: 476,
};
export const FORMATS = ["1.0", "2.0", "1.0-uncompressed"] as const;

/**
 * Remote write versions. "1.0-uncompressed" is for bodies that this process translates from another protocol: its TimeSeries may
 * have `int64 created_timestamp = 6`, with the meaning it has in 2.0.
 */
export type IntakeFormat = (typeof FORMATS)[number];

export const REJECT_CODES = [
  "",
  "missing-metric-name",
  "metric-name-invalid",
  "max-label-names-per-series",
  "max-label-names-per-info-series",
  "label-invalid",
  "label-name-too-long",
  "label-value-invalid",
  "label-value-too-long",
  "duplicate-label-names",
  "too-far-in-future",
  "too-far-in-past",
  "sample-duplicate-timestamp",
  "ha-label-value-too-long",
  "",
  "invalid-native-histogram-schema",
  "max-native-histogram-buckets",
  "not-reducible-native-histogram",
  "native-histogram-custom-buckets-not-reducible",
  "native-histogram-count-mismatch",
  "native-histogram-count-not-big-enough",
  "native-histogram-negative-bucket-count",
  "native-histogram-span-negative-offset",
  "native-histogram-spans-buckets-mismatch",
  "native-histogram-custom-buckets-mismatch",
  "native-histogram-custom-buckets-invalid",
  "native-histogram-custom-buckets-infinite",
  "native-histogram-invalid",
  "native-histograms-disabled",
  "native-histograms-await-upgrade",
  "symbol-reference-invalid",
] as const;

export type RejectCode = Exclude<(typeof REJECT_CODES)[number], "">;

export const FAILURES: Readonly<Record<number, IntakeFailure["kind"]>> = {
  [-1]: "bad-snappy",
  [-2]: "too-large",
  [-3]: "malformed",
  [-4]: "too-many-samples",
  [-5]: "wrong-version",
  [-6]: "first-symbol-not-empty",
  [-7]: "too-many-symbols",
  [-8]: "labels-too-large",
};
export const COUNTERS_AT = 128;
export const RECORDS_AT = 512;
export const RECORD_BYTES = 512;
export const RECORD_TEXT_BYTES = 200;
export const CONTROL_BYTES = RECORDS_AT + 8 * RECORD_BYTES;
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
