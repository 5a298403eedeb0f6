/** What the chunk decoders and encoders exchange with the host. */

export const ENCODING_XOR: u32 = 1;
export const ENCODING_HISTOGRAM: u32 = 2;
export const ENCODING_FLOAT_HISTOGRAM: u32 = 3;
export const ENCODING_XOR2: u32 = 4;
export const ENCODING_HISTOGRAM_ST: u32 = 5;
export const ENCODING_FLOAT_HISTOGRAM_ST: u32 = 6;
export const ENCODING_RAW: u32 = 128;
export const ENCODING_WINDOWS: u32 = 129;
export const ENCODING_PACKED: u32 = 131;

/** One bit for each encoding of native histograms. */
export const HISTOGRAM_ENCODINGS: u32 = 0b110_1100;
/** In encodings 5 and 6, the counter reset header takes the two high bits of the sample count. */
export const ST_COUNT_MASK: u32 = 0x3fff;

// An entry of the table of chunks to decode. It starts with the u32 offset of the chunk's bytes.
export const TABLE_LENGTH: usize = 4; // u32
export const TABLE_ENCODING: usize = 8; // u32
export const TABLE_MIN_TIME: usize = 16; // f64, samples outside the two times are ignored
export const TABLE_MAX_TIME: usize = 24; // f64
export const TABLE_ENTRY_BYTES: u32 = 32;

/** The decoders read this far past the end of their input. */
export const INPUT_SLACK_BYTES: usize = 64;

// An entry of an output table:
//                   0                OUT_SECOND      OUT_POSITION       OUT_LAST
// XOR chunk         f64 first time   f64 last time   u32 start offset   u32 length
// histogram chunk   i64 first time   i64 last time   u32 end offset     u32 encoding
// histogram sample  i64 time         f64 sum         u32 end offset     0
export const OUT_SECOND: usize = 8;
export const OUT_POSITION: usize = 16;
export const OUT_LAST: usize = 20;
export const OUT_BYTES: usize = 24;

export const ERROR_TRUNCATED: i32 = -1;
export const ERROR_ORDER: i32 = -2;
export const ERROR_ENCODING: i32 = -3;
export const ERROR_BITS: i32 = -4;
export const ERROR_PACKED: i32 = -5;
/** An unknown schema, or spans that are invalid. The other errors are those of columns.ts. */
export const ERROR_HISTOGRAM_LAYOUT: i32 = -20;
export const ERROR_TOO_LARGE: i32 = -21;
