/** Who wrote each series last, by which a distributor tells what to do with the rows of an HA replica (layout/writers.ts). */
import { OPEN_TIMES } from "../chunk/xor-append";
import { maxClosedTime } from "./closed-chunks";
import { listOpenTimes } from "./failover";
import { newestTime } from "./out-of-order";
import { findSeries, LAST_TIME, REPLICA_HASH, recordOf } from "./series";
import { SPACING_UNIT_MS, WRITER, WRITER_SPACINGS, WRITER_UNKNOWN } from "../../layout/writers";

/** Replaces each of `count` ids by its entry. Spacings cost a pass over the open chunk: see `HeadReader.writers`. */
export function findWriters(ids: usize, silentBefore: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const entry = ids + (i << 4);
    const ref = findSeries(load<u64>(entry), load<u64>(entry, 8));
    const record: usize = ref < 0 ? 0 : recordOf(ref);
    const newest = record == 0 ? i64.MIN_VALUE : newestTime(record);
    store<i64>(entry, newest);
    store<u64>(entry, 0, WRITER);
    if (newest == i64.MIN_VALUE) continue;
    const hash = load<u16>(record, REPLICA_HASH);
    store<u16>(entry, hash == 0 ? WRITER_UNKNOWN : hash, WRITER);
    const isWanted = hash == 0 || <f64>newest <= load<f64>(silentBefore + (i << 3));
    if (isWanted && newest == load<i64>(record, LAST_TIME)) putSpacings(record, entry + WRITER_SPACINGS);
  }
}

function putSpacings(record: usize, out: usize): void {
  const count = listOpenTimes(record);
  const closed = maxClosedTime(record, i64.MIN_VALUE);
  for (let i: u32 = 0; i < 2 && count > 0; i++) {
    const at = max<i32>(0, <i32>(count - 1 - i));
    if (at == 0 && closed == i64.MIN_VALUE) return;
    const before = at == 0 ? <f64>closed : load<f64>(OPEN_TIMES + <usize>(at - 1) * 8);
    const units = (load<f64>(OPEN_TIMES + <usize>at * 8) - before) / <f64>SPACING_UNIT_MS;
    store<u16>(out + 2 * i, <u16>max<f64>(1, min<f64>(units, u16.MAX_VALUE)));
  }
}
