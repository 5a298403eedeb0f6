/**
 * Distributors make `target_info` from the times of an OTLP request's points (distributor/otlp/target-times.ts). Requests with
 * different series may overlap in time, so its samples can be late although no point is.
 */
import { NAME_LENGTH } from "../../layout/head-reads";
import { nameRecord, PAIR_NAME, PAIR_VALUE, PAIR_VALUE_LENGTH, pairRecord } from "./label-index";
import * as S from "./series";

/** Little-endian: "__name__", and the first and last eight bytes of "target_info". */
const METRIC_NAME: u64 = 0x5f5f656d616e5f5f;
const TARGET_I: u64 = 0x695f746567726174;
const GET_INFO: u64 = 0x6f666e695f746567;

export function isTargetInfo(record: usize, value: u64): bool {
  if (value != reinterpret<u64>(<f64>1)) return false;
  const pairs: usize = load<u32>(record, S.PAIRS);
  for (let i: u32 = 0, n = <u32>load<u16>(record, S.PAIR_COUNT); i < n; i++) {
    const pair = pairRecord(load<u32>(pairs + (<usize>i << 2)));
    const name = nameRecord(load<u32>(pair, PAIR_NAME));
    if (load<u32>(name, NAME_LENGTH) != 8 || load<u64>(load<u32>(name)) != METRIC_NAME) continue;
    const text: usize = load<u32>(pair, PAIR_VALUE);
    return load<u32>(pair, PAIR_VALUE_LENGTH) == 11 && load<u64>(text) == TARGET_I && load<u64>(text, 3) == GET_INFO;
  }
  return false;
}
