/** Reports the metric names of an append's late samples, for the arrival log. storage/name-filter.ts has the same hash. */
import { NAME_LENGTH } from "../../layout/head-reads";
import { LATE_NAMES, NAME_FILTER_BITS, NEWEST_LATE } from "../../layout/head-report";
import { nameRecord, PAIR_NAME, PAIR_VALUE, PAIR_VALUE_LENGTH, pairRecord } from "./label-index";
import * as S from "./series";

/** These are the bytes of "__name__", little-endian. */
const METRIC_NAME: u64 = 0x5f5f656d616e5f5f;

/** Neighbouring samples often share their series or their name, which is then not hashed again. */
let lastRecord: usize = 0;
let lastPair: usize = 0;

export function resetLateNames(): void {
  lastRecord = 0;
  lastPair = 0;
}

export function noteLate(report: usize, record: usize, time: i64): void {
  store<i64>(report, max<i64>(load<i64>(report, NEWEST_LATE), time), NEWEST_LATE);
  if (record == lastRecord) return;
  lastRecord = record;
  const pair = metricPairOf(record);
  if (pair == 0 || pair == lastPair) return;
  lastPair = pair;
  const text: usize = load<u32>(pair, PAIR_VALUE);
  let hash: u32 = 0x811c9dc5;
  for (let i: u32 = 0, n = load<u32>(pair, PAIR_VALUE_LENGTH); i < n; i++) hash = (hash ^ load<u8>(text + i)) * 0x01000193;
  setBit(report, hash % NAME_FILTER_BITS);
  setBit(report, (hash >> 16) % NAME_FILTER_BITS);
}

function setBit(report: usize, bit: u32): void {
  const at = report + (<usize>(bit >> 5) << 2);
  store<u32>(at, load<u32>(at, LATE_NAMES) | (1 << (bit & 31)), LATE_NAMES);
}

/** Returns the record of the series' `__name__` pair, or 0 if it has none. */
export function metricPairOf(record: usize): usize {
  const pairs: usize = load<u32>(record, S.PAIRS);
  for (let i: u32 = 0, n = <u32>load<u16>(record, S.PAIR_COUNT); i < n; i++) {
    const pair = pairRecord(load<u32>(pairs + (<usize>i << 2)));
    const name = nameRecord(load<u32>(pair, PAIR_NAME));
    if (load<u32>(name, NAME_LENGTH) == 8 && load<u64>(load<u32>(name)) == METRIC_NAME) return pair;
  }
  return 0;
}
