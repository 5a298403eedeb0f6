/** What the host reads from a head: columns, counts and parts of the label index. */

// Columns of `collect`; see storage/encoded-series.ts.
export const COLUMN_SYMBOL_BYTES: u32 = 0; // bytes
export const COLUMN_SYMBOL_OFFSETS: u32 = 1; // u32
export const COLUMN_LABEL_OFFSETS: u32 = 2; // u32, in pairs
export const COLUMN_LABELS: u32 = 3; // u32 name symbol, u32 value symbol
export const COLUMN_CHUNK_OFFSETS: u32 = 4; // u32
export const COLUMN_MIN_TIMES: u32 = 5; // f64
export const COLUMN_MAX_TIMES: u32 = 6; // f64
export const COLUMN_ENCODINGS: u32 = 7; // u8
export const COLUMN_FILES: u32 = 8; // u32, 0 for a chunk in COLUMN_DATA
export const COLUMN_BYTE_OFFSETS: u32 = 9; // u32
export const COLUMN_BYTE_LENGTHS: u32 = 10; // u32
export const COLUMN_DATA: u32 = 11; // bytes
export const COLUMN_SYMBOL_KEYS: u32 = 12; // u32, 2 * pair id or 2 * name id + 1
export const COLUMN_SERIES_IDS: u32 = 13; // 16 bytes each, if asked for
export const COLUMNS: usize = 14;

// Failures of `collect`.
export const TOO_MANY_SERIES: i32 = -1;
export const TOO_MANY_CHUNKS: i32 = -2;
export const TOO_MANY_BYTES: i32 = -3;

// Columns of `collectCut`.
export const CUT_PAIR_OFFSETS: u32 = 0; // u32
export const CUT_PAIR_IDS: u32 = 1; // u32, sorted by name
export const CUT_CHUNK_OFFSETS: u32 = 2; // u32
export const CUT_MIN_TIMES: u32 = 3; // f64
export const CUT_FILES: u32 = 4; // u32
export const CUT_BYTE_OFFSETS: u32 = 5; // u32
export const CUT_BYTE_LENGTHS: u32 = 6; // u32
export const CUT_IDS: u32 = 7; // 16 bytes each
export const CUT_IS_LATE: u32 = 8; // u8
export const CUT_COLUMNS: usize = 9;

// The result of `census`: four f64, of which the first counts the active series.
export const CENSUS_HISTOGRAMS: usize = 8;
export const CENSUS_BUCKETS: usize = 16;
export const CENSUS_CHUNKS: usize = 24;
export const CENSUS_BYTES: usize = 32;

/** The result of `extentOf`, after the f64 count of chunks. */
export const EXTENT_MIN_TIME: usize = 8;
export const EXTENT_MAX_TIME: usize = 16;
export const EXTENT_BYTES: usize = 24;

// An entry of `describePairs`: four u32, of which the first is the address of the value.
export const DESCRIBED_VALUE_BYTES: usize = 4;
export const DESCRIBED_REFS: usize = 8;
export const DESCRIBED_REF_COUNT: usize = 12;
export const DESCRIBED_BYTES: usize = 16;

/** An entry of `listIds`: a SeriesId and a u32 ref. */
export const ID_AND_REF_BYTES: usize = 20;

// Fields of the pair and name records (assembly/head/label-index.ts), u32 each.
export const POSTINGS: usize = 12;
export const POSTINGS_COUNT: usize = 16;
export const NAME_LENGTH: usize = 4;

/** With fewer samples, a gap could pass for a series' interval. */
export const INTERVAL_SAMPLES_MIN: u32 = 8;
