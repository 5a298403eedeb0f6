/**
 * Distributors make `target_info` from the times of an OTLP request's points (distributor/otlp/target-times.ts). Requests with
 * different series may overlap in time, so its samples can be late although no point is.
 */
import { PAIR_VALUE, PAIR_VALUE_LENGTH } from "./label-index";
import { metricPairOf } from "./late-names";

/** Little-endian: the first and last eight bytes of "target_info". */
const TARGET_I: u64 = 0x695f746567726174;
const GET_INFO: u64 = 0x6f666e695f746567;

export function isTargetInfo(record: usize, value: u64): bool {
  if (value != reinterpret<u64>(<f64>1)) return false;
  const pair = metricPairOf(record);
  if (pair == 0) return false;
  const text: usize = load<u32>(pair, PAIR_VALUE);
  return load<u32>(pair, PAIR_VALUE_LENGTH) == 11 && load<u64>(text) == TARGET_I && load<u64>(text, 3) == GET_INFO;
}
