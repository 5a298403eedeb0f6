/** Status and rejection codes of the intake. */

// Results of `intake` other than 0. A negative one rejects the whole request.
export const PAUSED: i32 = 1;
export const BAD_SNAPPY: i32 = -1;
export const TOO_LARGE: i32 = -2;
export const MALFORMED: i32 = -3;
export const TOO_MANY_SAMPLES: i32 = -4;
export const WRONG_VERSION: i32 = -5;
export const FIRST_SYMBOL_NOT_EMPTY: i32 = -6;
export const TOO_MANY_SYMBOLS: i32 = -7;
export const LABELS_TOO_LARGE: i32 = -8;

// The outcome of one series; below 32. Codes up to LABEL_DUPLICATE concern its labels.
export const SERIES_VALID: i32 = 0;
export const METRIC_NAME_MISSING: i32 = 1;
export const METRIC_NAME_INVALID: i32 = 2;
export const TOO_MANY_LABELS: i32 = 3;
export const TOO_MANY_INFO_LABELS: i32 = 4;
export const LABEL_NAME_INVALID: i32 = 5;
export const LABEL_NAME_TOO_LONG: i32 = 6;
export const LABEL_VALUE_INVALID: i32 = 7;
export const LABEL_VALUE_TOO_LONG: i32 = 8;
export const LABEL_DUPLICATE: i32 = 9;
export const TOO_FAR_IN_FUTURE: i32 = 10;
export const TOO_FAR_IN_PAST: i32 = 11;
export const DUPLICATE_TIMESTAMPS: i32 = 12;
export const LABEL_HIDDEN: i32 = 13;
export const SERIES_DROPPED: i32 = 14;
export const INVALID_SCHEMA: i32 = 15;
export const TOO_MANY_BUCKETS: i32 = 16;
export const NOT_REDUCIBLE: i32 = 17;
export const CUSTOM_NOT_REDUCIBLE: i32 = 18;
export const COUNT_MISMATCH: i32 = 19;
export const COUNT_TOO_SMALL: i32 = 20;
export const NEGATIVE_BUCKET: i32 = 21;
export const NEGATIVE_OFFSET: i32 = 22;
export const SPANS_MISMATCH: i32 = 23;
export const BOUNDS_MISMATCH: i32 = 24;
export const BOUNDS_UNORDERED: i32 = 25;
export const BOUNDS_INFINITE: i32 = 26;
export const INVALID: i32 = 27;
export const HISTOGRAMS_DISABLED: i32 = 28;
export const SYMBOL_REFERENCE_INVALID: i32 = 30;

// Results of the host's `relabelSeries` other than a length.
/** What `relabelSeries` answers, if not the length of the label fields that it wrote to `relabelOutput`. */
export const RELABEL_DROPPED: i32 = 0;
export const RELABEL_UNCHANGED: i32 = -1;
