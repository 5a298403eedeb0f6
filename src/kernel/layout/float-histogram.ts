/** A native histogram as queries hold it: one record without pointers, 8-byte aligned. */

export const SCHEMA: usize = 0; // i32
export const HINT: usize = 4; // u32 reset hint
export const POSITIVES: usize = 8; // u32 buckets
export const NEGATIVES: usize = 12; // u32 buckets
export const CUSTOMS: usize = 16; // u32 custom bounds
/** u32 ORIGIN bits of the counter samples that were added up in it. They only decide a warning. */
export const ORIGINS: usize = 20;
export const THRESHOLD: usize = 24; // f64
export const COUNT: usize = 32; // f64
export const SUM: usize = 40; // f64
export const ZERO_COUNT: usize = 48; // f64
/**
 * f64 bucket counts, then i32 bucket indexes zero-padded to 8 bytes, then f64 custom bounds.
 * Positive buckets come first, and indexes ascend on each side.
 */
export const COUNTS: usize = 56;

export const ORIGIN_RESET: u32 = 1;
export const ORIGIN_NO_RESET: u32 = 2;

export const CUSTOM_SCHEMA: i32 = -53;

// A sample of the loaded series. It starts with the f64 time.
export const ENTRY_OFFSET: usize = 8; // u32 offset of the record, 0 for a staleness marker
export const ENTRY_TRANSITIONS: usize = 12; // u32 resets or changes up to here
export const ENTRY_BYTES: u32 = 16;
