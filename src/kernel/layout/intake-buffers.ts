/** The intake's input and output buffers, and the records in them. */

// Arguments of `intakeInput`.
export const INPUT_BODY: u32 = 0;
export const INPUT_TENANT: u32 = 1;
export const INPUT_WANTED: u32 = 2;
export const INPUT_HA_LABELS: u32 = 3;
export const INPUT_DECODED: u32 = 4;

// Arguments of `intakeOutput`.
export const OUTPUT_DECODED: u32 = 0;
export const OUTPUT_IDS: u32 = 1;
export const OUTPUT_TOKENS: u32 = 2;
export const OUTPUT_OFFSETS: u32 = 3;
export const OUTPUT_TIMES: u32 = 4;
export const OUTPUT_VALUES: u32 = 5;
export const OUTPUT_LABELS: u32 = 6;
export const OUTPUT_LABEL_OFFSETS: u32 = 7;
export const OUTPUT_HA_PAIRS: u32 = 8;
export const OUTPUT_NEW_HA_PAIRS: u32 = 9;
export const OUTPUT_HISTOGRAM_BYTES: u32 = 10;
export const OUTPUT_HISTOGRAM_OFFSETS: u32 = 11;
export const OUTPUT_EXEMPLARS: u32 = 12;
export const OUTPUT_METADATA: u32 = 13;
export const OUTPUT_START_AGES: u32 = 14;
export const OUTPUT_SYMBOLS: u32 = 15;
export const OUTPUT_ORIGINS: u32 = 16;
export const OUTPUT_START_ROWS: u32 = 17;

/** An extra label begins with the u32 lengths of its name and its value. */
export const EXTRA_LABEL_HEAD_BYTES: u32 = 8;

// A symbol of remote write 2.0: its 128-bit hash, then two u32.
export const SYMBOL_BYTES: u32 = 32;
export const SYMBOL_ADDRESS: usize = 16;
export const SYMBOL_LENGTH: usize = 20;

// The exemplars of a series: its SeriesId, these fields, its canonical labels, and then the u32
// address and u32 length of each Exemplar message.
export const EXEMPLARS_TOKEN: usize = 16; // u32
export const EXEMPLARS_HA_PAIR: usize = 20; // u32
export const EXEMPLARS_LABEL_BYTES: usize = 24; // u32
export const EXEMPLARS_COUNT: usize = 28; // u32
export const EXEMPLARS_LABELS: u32 = 32;

/** Four u32. 1.0: address and length of the message. 2.0: symbols of name, help and unit; type. */
export const METADATA_ENTRY_BYTES: u32 = 16;

// A new HA pair: the u32 lengths of its cluster and replica, then both values.
export const HA_PAIR_REPLICA_BYTES: usize = 4;
export const HA_PAIR_VALUES: u32 = 8;
/** In OUTPUT_HA_PAIRS: the row's pair exceeds the tenant's limit. */
export const HA_PAIR_REFUSED: u32 = 0xffffffff;

/** A label to relabel, four u32: address and length of its name, then of its value. */
export const LABEL_SLOT_BYTES: u32 = 16;
