/** The intake's control block, at the address that `intakeStart` returns. */

// Settings, written by the host.
export const DECODED_BYTES_MAX: usize = 0; // u32
export const TENANT_NUMBER: usize = 4; // u32, above 0
export const TENANT_NAME_BYTES: usize = 8; // u32
export const UTF8_NAMES: usize = 12; // u32
export const TIME_MAX: usize = 16; // f64, inclusive, within ±2^53
export const TIME_MIN: usize = 24; // f64, likewise
export const LABELS_MAX: usize = 32; // u32
export const INFO_LABELS_MAX: usize = 36; // u32
export const NAME_BYTES_MAX: usize = 40; // u32
export const VALUE_BYTES_MAX: usize = 44; // u32
export const WANTED_ROWS: usize = 48; // u32
export const IS_RESEND: usize = 52; // u32
export const HA_PAIRS: usize = 56; // u16, that the tenant has
export const HA_PAIRS_MAX: usize = 58; // u16
export const HA_CLUSTER_BYTES: usize = 60; // u16, of the label name, 0 without HA
export const HA_REPLICA_BYTES: usize = 62; // u16

// Results, written by the kernel; u32 unless noted.
export const ROWS: usize = 64;
export const ROW_SAMPLES: usize = 68;
export const REQUEST_SERIES: usize = 72;
export const REQUEST_SAMPLES: usize = 76;
export const REQUEST_EXEMPLARS: usize = 80;
export const REQUEST_HISTOGRAMS: usize = 84;
export const REQUEST_METADATA: usize = 88;
export const SERIES_WITH_DUPLICATES: usize = 92;
export const UNKNOWN_SERIES: usize = 96;
export const DECODED_BYTES: usize = 100;
export const PROBLEM_COUNT: usize = 104;
export const NEW_HA_PAIRS: usize = 108;
export const LATEST_TIME: usize = 112; // i64, i64.MIN_VALUE without samples
export const MALFORMED_AT: usize = 120; // offset in the decoded body
export const DROPPED_SAMPLES: usize = 124; // by relabelling

// Per rejection code (intake-codes.ts): u32 series, u32 samples.
export const REJECTIONS: usize = 128;
export const REJECTION_BYTES: usize = 8;
export const REJECTED_SAMPLES: usize = 4;

// More results, u32 each.
export const ROW_HISTOGRAMS: usize = 384;
export const DROPPED_HISTOGRAMS: usize = 388;
export const IGNORED_HISTOGRAMS: usize = 392;
export const REDUCED_HISTOGRAMS: usize = 396;
export const EXEMPLAR_LIST_BYTES: usize = 400;
export const METADATA_LISTED: usize = 404;
export const START_TIMES: usize = 408;
export const EXCESS_EXEMPLARS: usize = 412;
export const EXCESS_METADATA: usize = 416;
export const SYMBOL_COUNT: usize = 420;
export const DROPPED_EXEMPLARS: usize = 424;
export const LABEL_BYTES: usize = 428;

// More settings, u32 each.
export const FORMAT: usize = 448;
export const HISTOGRAM_MODE: usize = 452;
export const BUCKETS_MAX: usize = 456;
export const REDUCES_BUCKETS: usize = 460;
export const IS_FIRST_PASS: usize = 464;
export const GENERATION: usize = 468;
export const MINUTE: usize = 472;
export const WANTS_ZEROS: usize = 476;
export const KEEPS_EXCESS_PAIRS: usize = 480;

/** An older start gets no zero. Its sample is not the first, and a wrong zero would add a whole total. */
export const START_AGE_MAX_MS: u32 = 300_000;

// Values of FORMAT.
export const FORMAT_V1: u32 = 0;
export const FORMAT_V2: u32 = 1;
export const FORMAT_V1_UNCOMPRESSED: u32 = 2;

// Values of HISTOGRAM_MODE; any other is the code to reject histograms with.
export const HISTOGRAMS_ACCEPTED: u32 = 0;
export const HISTOGRAMS_IGNORED: u32 = 1;

// A record for each of the first rejected series.
export const PROBLEMS: usize = 512;
export const PROBLEMS_MAX: usize = 8;
export const PROBLEM_BYTES: usize = 512;
export const PROBLEM_TEXT_BYTES: u32 = 200;
export const CONTROL_BYTES: usize = PROBLEMS + PROBLEMS_MAX * PROBLEM_BYTES;

export const PROBLEM_CODE: usize = 0; // u32
export const PROBLEM_SERIES_INDEX: usize = 4; // u32
export const PROBLEM_SERIES_AT: usize = 8; // u32, offset in the decoded body
export const PROBLEM_SERIES_BYTES: usize = 12; // u32
export const PROBLEM_LABEL_COUNT: usize = 16; // u32
export const PROBLEM_NAME_BYTES: usize = 20; // u32, of the label concerned
export const PROBLEM_VALUE_BYTES: usize = 24; // u32
export const PROBLEM_TIME: usize = 32; // i64
export const PROBLEM_NAME: usize = 48; // its first PROBLEM_TEXT_BYTES
export const PROBLEM_VALUE: usize = 256; // likewise
export const PROBLEM_FIRST_DETAIL: usize = 456; // f64, for the message
export const PROBLEM_SECOND_DETAIL: usize = 464; // f64
