/** Reads of the label index in bounded batches. The index may change between two calls. */
import { FIRST_PAIR, NEXT_PAIR, nameRecord, PAIR_VALUE, PAIR_VALUE_LENGTH, pairRecord } from "./label-index";
import {
  DESCRIBED_BYTES,
  DESCRIBED_REFS,
  DESCRIBED_REF_COUNT,
  DESCRIBED_VALUE_BYTES,
  POSTINGS,
  POSTINGS_COUNT,
} from "../../layout/head-reads";

/**
 * Writes up to `count` ids (u32) of a name's pairs, newest first, that follow the pair `after` (-1: from the start), and returns how
 * many. A pair that was removed meanwhile keeps its link, so `after` stays valid; such pairs may be among the ids.
 */
export function listPairs(nameId: u32, after: i32, count: u32, out: usize): u32 {
  let next = after < 0 ? load<u32>(nameRecord(nameId), FIRST_PAIR) : load<u32>(pairRecord(after), NEXT_PAIR);
  let listed: u32 = 0;
  for (; listed < count && next != 0; listed++) {
    store<u32>(out + (<usize>listed << 2), next - 1);
    next = load<u32>(pairRecord(next - 1), NEXT_PAIR);
  }
  return listed;
}

/** For each of `count` pair ids four words: address and length of its value, address and number of its refs. A removed pair has no refs. */
export function describePairs(ids: usize, count: u32, out: usize): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const pair = pairRecord(load<u32>(ids + (i << 2)));
    const at = out + i * DESCRIBED_BYTES;
    const refCount = load<u32>(pair, POSTINGS_COUNT);
    store<u32>(at, load<u32>(pair, PAIR_VALUE));
    store<u32>(at, load<u32>(pair, PAIR_VALUE) == 0 ? 0 : load<u32>(pair, PAIR_VALUE_LENGTH), DESCRIBED_VALUE_BYTES);
    // A single ref is stored in place of the address.
    store<u32>(at, refCount <= 1 ? <u32>(pair + POSTINGS) : load<u32>(pair, POSTINGS), DESCRIBED_REFS);
    store<u32>(at, refCount, DESCRIBED_REF_COUNT);
  }
}
