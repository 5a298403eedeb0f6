/** Operation codes and sizes of the query kernel. */

// Window functions.
/** Numbers are known to src/kernel/host/query-kernel.ts. */
export const FN_RATE: u32 = 0;
export const FN_INCREASE: u32 = 1;
export const FN_DELTA: u32 = 2;
export const FN_IRATE: u32 = 3;
export const FN_IDELTA: u32 = 4;
export const FN_SUM: u32 = 5;
export const FN_AVG: u32 = 6;
export const FN_MIN: u32 = 7;
export const FN_MAX: u32 = 8;
export const FN_COUNT: u32 = 9;
export const FN_LAST: u32 = 10;
export const FN_FIRST: u32 = 11;
export const FN_PRESENT: u32 = 12;
export const FN_STDDEV: u32 = 13;
export const FN_STDVAR: u32 = 14;
export const FN_CHANGES: u32 = 15;
export const FN_RESETS: u32 = 16;
export const FN_DERIV: u32 = 17;
export const FN_PREDICT_LINEAR: u32 = 18;
export const FN_QUANTILE: u32 = 19;
export const FN_TIME_OF_LAST: u32 = 20;
export const FN_TIME_OF_MIN: u32 = 21;
export const FN_TIME_OF_MAX: u32 = 22;
export const FN_MAD: u32 = 23;
/** Instant vector selectors: the last sample of the window, absent if it is a staleness marker. */
export const FN_INSTANT: u32 = 24;
/** The same, giving the time of the sample in seconds. */
export const FN_INSTANT_TIME: u32 = 25;
export const FN_TIME_OF_FIRST: u32 = 26;

// What a downsampled window is shown as: the number of one of its parts, or the mean.
export const SHOW_COUNT: u32 = 0;
export const SHOW_SUM: u32 = 1;
export const SHOW_MIN: u32 = 2;
export const SHOW_MAX: u32 = 3;
export const SHOW_COUNTER: u32 = 4;
export const SHOW_MEAN: u32 = 5;

// Operators on rows of histograms. Those up to OP_NEGATE give histograms, the others floats.
export const OP_ADD: u32 = 0;
export const OP_SUBTRACT: u32 = 1;
export const OP_MULTIPLY: u32 = 2;
export const OP_DIVIDE: u32 = 3;
export const OP_KEEP_BELOW: u32 = 4;
export const OP_KEEP_ABOVE: u32 = 5;
export const OP_NEGATE: u32 = 6;
export const OP_EQUAL: u32 = 7;
export const OP_COUNT: u32 = 8;
export const OP_SUM: u32 = 9;
export const OP_AVG: u32 = 10;
export const OP_STDDEV: u32 = 11;
export const OP_STDVAR: u32 = 12;
export const OP_QUANTILE: u32 = 13;
export const OP_FRACTION: u32 = 14;

// Their operands.
/** The numbers of operands and operators are known to host/query-histograms.ts. */
export const LEFT: u32 = 0;
export const RIGHT: u32 = 1;
export const MASK: u32 = 2;
export const FIRST: u32 = 3;
export const SECOND: u32 = 4;
export const THIRD: u32 = 5;

// Annotation bits of histogram operations.
/** Bits of what an operation reports. They are known to host/query-histograms.ts. */
export const NOTE_MIXED_SCHEMAS: u32 = 1;
export const NOTE_RESET_CONFLICT: u32 = 2;
export const NOTE_MIXED_TYPES: u32 = 4;
export const NOTE_NOT_COUNTER: u32 = 8;
export const NOTE_NOT_GAUGE: u32 = 16;
export const NOTE_IGNORED: u32 = 32;
export const NOTE_NAN_RESULT: u32 = 64;
export const NOTE_NAN_SKEW: u32 = 128;
export const NOTE_NAN_FRACTION: u32 = 256;
/** Custom buckets were merged to the bounds that both operands have. */
export const NOTE_RECONCILED_ADD: u32 = 512;
export const NOTE_RECONCILED_SUBTRACT: u32 = 1024;
export const NOTE_RECONCILED_TOTAL: u32 = 2048;

// The powers of ten that the host provides for formatting numbers.
export const POWER_MIN: i32 = -292;
export const POWER_MAX: i32 = 324;
