/** Who wrote each series last, by which a distributor tells what to do with the rows of an HA replica (layout/writers.ts). */
import { OPEN_TIMES } from "../chunk/xor-append";
import { maxClosedTime } from "./closed-chunks";
import { listOpenTimes } from "./failover";
import { openHistograms } from "./open-histograms";
import { newestTime } from "./out-of-order";
import { findSeries, LAST_DELTA, LAST_TIME, OPEN_MIN_TIME, OPEN_SAMPLES, REPLICA_HASH, recordOf } from "./series";
import { ASKS_HOLE_MS, SPACING_UNIT_MS, WRITER, WRITER_HOLE, WRITER_SPACINGS, WRITER_UNKNOWN } from "../../layout/writers";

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
    const asked = load<f64>(silentBefore + (i << 3));
    const isWanted = hash == 0 || <f64>newest <= asked;
    if (isWanted && newest == load<i64>(record, LAST_TIME)) putSpacings(record, entry + WRITER_SPACINGS);
    if (asked - floor<f64>(asked) == ASKS_HOLE_MS && <f64>newest > asked && hasHole(record, floor<f64>(asked)))
      store<u16>(entry, 1, WRITER_HOLE);
  }
}

/** Whether the samples around this time are over 1.5 times as far apart as their neighbours. Only the open chunk is read. */
function hasHole(record: usize, time: f64): bool {
  if (isEven(record)) return false;
  const count = listOpenTimes(record);
  let next: u32 = 0;
  while (next < count && openTime(next) < time) next++;
  if (next == count || openTime(next) == time) return false;
  let usual: f64 = 0;
  for (let at = max<i32>(1, <i32>next - 2); at < <i32>next; at++) usual = max<f64>(usual, openTime(at) - openTime(at - 1));
  // A single spacing may be the short one that a change of replicas leaves.
  if (next < 3) {
    if (next + 1 == count) return false;
    usual = max<f64>(usual, openTime(next + 1) - openTime(next));
  }
  const closed = maxClosedTime(record, i64.MIN_VALUE);
  if (next == 0 && (closed == i64.MIN_VALUE || <f64>closed >= time)) return false;
  return openTime(next) - (next == 0 ? <f64>closed : openTime(next - 1)) > 1.5 * usual;
}

/** Most series have evenly spaced floats, which shows without decoding them. A short chunk may follow a hole. */
function isEven(record: usize): bool {
  const count = <i64>load<u8>(record, OPEN_SAMPLES);
  if (openHistograms(record) != 0 || count < 4) return false;
  const delta = load<i64>(record, LAST_DELTA);
  return 2 * abs<i64>(load<i64>(record, LAST_TIME) - load<i64>(record, OPEN_MIN_TIME) - (count - 1) * delta) < delta;
}

function openTime(index: u32): f64 {
  return load<f64>(OPEN_TIMES + <usize>index * 8);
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
