/** Adds the label pairs of a WAL to the label index, under their WAL ids. */
import {
  addPair,
  findPairHashed,
  internName,
  NAME_HASH,
  nameRecord,
  nextPairWalId,
  PAIR_WAL_ID,
  pairHash,
  pairRecord,
  skipPairWalIds,
} from "./label-index";
import { dropRemoved } from "./postings";
import { NO_WAL_ID } from "./series";
import { findByWalId, PAIRS, reindex } from "./wal-ids";
import { POSTINGS, POSTINGS_COUNT } from "../../layout/head-reads";

/**
 * Defines a pair; defining it twice is fine. A pair that the head dropped can come back under another WAL id. If the records
 * of that removal were quarantined it still has series here, and they keep it.
 */
export function definePair(
  walId: u64,
  nameAt: usize,
  nameLength: usize,
  valueAt: usize,
  valueLength: usize,
): void {
  const nameId = internName(nameAt, nameLength);
  const hash = pairHash(load<u32>(nameRecord(nameId), NAME_HASH), valueAt, valueLength);
  const known = findPairHashed(nameId, valueAt, valueLength, hash);
  const holder = walId < nextPairWalId() ? findByWalId(PAIRS, walId) : -1;
  if (holder >= 0) {
    if (holder == known || hasSeries(holder)) return;
    // In WALs of earlier releases, a tenant that was empty at a restart begins its ids again.
    store<u64>(pairRecord(holder), NO_WAL_ID, PAIR_WAL_ID);
  }
  if (known < 0) {
    addPair(walId, nameId, valueAt, valueLength, hash);
    return;
  }
  store<u64>(pairRecord(known), walId, PAIR_WAL_ID);
  skipPairWalIds(walId + 1);
  reindex(PAIRS, known);
}

function hasSeries(pairId: u32): bool {
  const pair = pairRecord(pairId);
  dropRemoved(pair + POSTINGS);
  return load<u32>(pair, POSTINGS_COUNT) != 0;
}
