/**
 * The push frame (docs/internals/formats/push-frame.md): what the kernel and wire/push-frame.ts share.
 * The fixed-width columns come first, so their offsets follow from the header:
 *
 *      0 magic u32 · 4 version u16 · 6 flags u16 · 8 series u32 · 12 samples u32 · 16 label bytes u32
 *     20 ids 16 B/series | values f64/sample | start ages u32/sample, with FLAG_STARTS | intervals u16/series, with FLAG_INTERVALS
 *        | sample counts varint/series, unless FLAG_ONE_SAMPLE
 *        | times zigzag varint/sample | label lengths varint/series, if there are label bytes | label bytes
 *        | replica hashes u16/series, with FLAG_REPLICA | first rows 1 bit/series, with FLAG_FIRST_ROWS | CRC-32C u32
 */

/** "MNPF", read as a little-endian number. */
export const MAGIC: u32 = 0x46504e4d;
export const VERSION: u32 = 1;
export const VERSION_HISTOGRAMS: u32 = 2;
export const FLAG_ONE_SAMPLE: u32 = 1;
export const FLAG_FAILOVER: u32 = 2;
export const FLAG_JOINED: u32 = 8;
export const FLAG_STARTS: u32 = 16;
export const FLAG_INTERVALS: u32 = 32;
export const FLAG_REPLICA: u32 = 64;
export const FLAG_RULE_RESULTS: u32 = 128;
export const FLAG_FIRST_ROWS: u32 = 256;
export const FLAG_CLAIMS: u32 = 512;
export const JOINED_SERIES_MAX: u32 = 8192;
export const FLAGS_KNOWN: u32 =
  FLAG_ONE_SAMPLE |
  FLAG_FAILOVER |
  FLAG_JOINED |
  FLAG_STARTS |
  FLAG_INTERVALS |
  FLAG_REPLICA |
  FLAG_RULE_RESULTS |
  FLAG_FIRST_ROWS |
  FLAG_CLAIMS;

export const HEADER_BYTES: u32 = 20;
export const CRC_BYTES: u32 = 4;
