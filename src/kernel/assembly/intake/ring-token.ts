/** The key by which the ring places a series. It ignores hidden labels, so that the parts of a series reach the same ingesters together. */
import { hashHigh, hashLow, murmur3 } from "../base/hash";
import { hashVisibleLabels, isPart, isUncounted } from "../head/hidden-parts";
import * as S from "../head/series";

/** 32 bits of the hash of the tenant's name and the id. The name must have 16 spare bytes behind it. */
export function tokenOf(name: usize, nameLength: u32, idLow: u64, idHigh: u64): u32 {
  store<u64>(name + nameLength, idLow);
  store<u64>(name + nameLength, idHigh, 8);
  murmur3(name, nameLength + 16, 0);
  return <u32>hashLow;
}

/** Writes the tokens of a head's series [fromRef, toRef) to `out` as u32, and returns their number. */
export function listTokens(name: usize, nameLength: u32, fromRef: u32, toRef: u32, isCounted: bool, out: usize): u32 {
  let count: u32 = 0;
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    if (isCounted && isUncounted(ref, record)) continue;
    if (isPart(record)) hashVisibleLabels(record);
    const idLow = isPart(record) ? hashLow : load<u64>(record);
    const idHigh = isPart(record) ? hashHigh : load<u64>(record, S.ID_HIGH);
    store<u32>(out + (<usize>count << 2), tokenOf(name, nameLength, idLow, idHigh));
    count++;
  }
  return count;
}
