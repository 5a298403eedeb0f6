/** The operators on rows of floats. A row has a value and a presence flag for each step. */

/** The host passes this many steps in one call. */
export const ROW_STEPS: usize = 2048;

export const FOLD_SUM: u32 = 1;
export const FOLD_AVG: u32 = 2;
export const FOLD_MIN: u32 = 3;
export const FOLD_MAX: u32 = 4;
export const FOLD_COUNT: u32 = 5;
export const FOLD_GROUP: u32 = 6;
export const FOLD_STDDEV: u32 = 7;
export const FOLD_STDVAR: u32 = 8;
export const FOLD_LAST: u32 = 9;

// The state of groups has columns of N cells, and each begins at N times this offset. The f64 values come first.
export const GROUP_SECOND: usize = 8; // f64: the compensation of a sum, or the mean of a variance
export const GROUP_COUNTS: usize = 16; // f64
export const GROUP_PRESENT: usize = 24; // u8
export const GROUP_INCREMENTAL: usize = 25; // u8: an average keeps the mean, because the sum would overflow
export const GROUP_CELL_BYTES: usize = 26;

export const BINARY_ADD: u32 = 0;
export const BINARY_SUBTRACT: u32 = 1;
export const BINARY_MULTIPLY: u32 = 2;
export const BINARY_DIVIDE: u32 = 3;
export const BINARY_EQUAL: u32 = 4;
export const BINARY_UNEQUAL: u32 = 5;
export const BINARY_GREATER: u32 = 6;
export const BINARY_LESS: u32 = 7;
export const BINARY_AT_LEAST: u32 = 8;
export const BINARY_AT_MOST: u32 = 9;

// A comparison gives 1 or 0, or one of its operands where it holds.
export const GIVES_BOOL: u32 = 0;
export const GIVES_LEFT: u32 = 1;
export const GIVES_RIGHT: u32 = 2;

// These f64 words add up the histograms whose counts had to be raised. The first counts them.
export const REPAIRS_MIN_BOUND: usize = 1;
export const REPAIRS_MAX_BOUND: usize = 2;
export const REPAIRS_MAX_DIFFERENCE: usize = 3;
export const REPAIRS_FROM: usize = 4;
export const REPAIRS_TO: usize = 5;
export const REPAIRS_WORDS: usize = 6;

/** An entry of the best rows is an f64 rank and a u32 row. */
export const RANKED_BYTES: usize = 16;
export const RANKED_ROW: usize = 8;
