/**
 * Who wrote a series' newest sample, as an ingester reports it (docs/internals/formats/ha-replica.md). Little-endian:
 *
 *     0  i64 time of the sample; i64.MIN if there is none     10  u16 spacing before it
 *     8  u16 writer: a replica hash, or one of those below    12  u16 the spacing before that; 0: not known, or not asked for
 *                                                             14  u16 1: the series has a hole at the time that was asked about
 */
export const WRITER_BYTES: usize = 16;
export const WRITER: usize = 8;
export const WRITER_SPACINGS: usize = 10;
export const WRITER_HOLE: usize = 14;
/** Added to a row's time, it asks whether the series has a hole there. */
export const ASKS_HOLE_MS: f64 = 0.5;
export const SPACING_UNIT_MS: u32 = 10;

/** Replicas can read a counter in the opposite order of their timestamps only within the duration of a scrape. */
export const SKEW_MAX_MS: f64 = 10_000;

/** The sample was replayed from the WAL, or forwarded from another ingester. */
export const WRITER_UNKNOWN: u16 = 0xfffe;
/** A push without the failover flag, as those of an elected replica are. */
export const WRITER_UNFLAGGED: u16 = 0xffff;
