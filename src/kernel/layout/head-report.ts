/** What a head reports of an append, at `reportAddress`. */

export const ACCEPTED: usize = 0; // u32 samples
export const DUPLICATES: usize = 4; // u32
export const OUT_OF_ORDER_STORED: usize = 8; // u32
export const CREATED_SERIES: usize = 12; // u32
export const NEWEST_ACCEPTED: usize = 16; // i64
export const REFUSALS: usize = 24; // a refusal per reason
export const OLDEST_TOLD: usize = 104; // i64, of the accepted samples before `tellBefore`
export const NEWEST_TOLD: usize = 112; // i64
export const IS_FULL: usize = 120; // u32, not 0 if lack of memory cut the batch short
export const REFUSED_HISTOGRAMS: usize = 128; // u32 per reason
export const OLDEST_ACCEPTED: usize = 152; // i64
export const NEWEST_LATE: usize = 160; // i64, of the accepted samples that are late
export const LATE_NAMES: usize = 168; // a filter of their metric names
export const NAME_FILTER_BITS: u32 = 1024;
export const REPORT_BYTES: usize = 296;

// A refusal. In the report it starts with the u32 number of samples and describes the first.
// In the refusal list of a joined frame it starts with the u32 reason and describes one sample.
export const REFUSAL_SERIES: usize = 4; // u32 index
export const REFUSAL_TIME: usize = 8; // i64
export const REFUSAL_BYTES: usize = 16;

export const REASON_OUT_OF_ORDER: u32 = 0;
export const REASON_TOO_OLD: u32 = 1;
export const REASON_DUPLICATE: u32 = 2;
export const REASON_SERIES_LIMIT: u32 = 3;
export const REASON_METRIC_LIMIT: u32 = 4;
