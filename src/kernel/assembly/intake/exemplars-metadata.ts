/**
 * What a request has beside its samples, listed in the first pass for the host (host/intake-exemplars-metadata.ts).
 * The lists are described in layout/intake-buffers.ts.
 *
 * In 2.0 every series repeats its metadata, so it is listed only when it is news. The host changes GENERATION when it could not
 * store it, which makes all of the tenant's news again.
 */
import { canonical, canonicalLength } from "./canonical";
import { fieldTag, payloadAt, readField } from "./fields";
import { addressOf, guardIntact, newBuffer, reserve } from "../base/guarded-buffer";
import { add, bump, setting } from "./report";
import { metricNameRef, symbolAt } from "./symbols";
import { alloc } from "../base/memory";
import {
  EXCESS_EXEMPLARS,
  EXCESS_METADATA,
  EXEMPLAR_LIST_BYTES,
  GENERATION,
  IS_FIRST_PASS,
  METADATA_LISTED,
  MINUTE,
} from "../../layout/intake-control";
import {
  EXEMPLARS_COUNT,
  EXEMPLARS_HA_PAIR,
  EXEMPLARS_LABELS,
  EXEMPLARS_LABEL_BYTES,
  EXEMPLARS_TOKEN,
  METADATA_ENTRY_BYTES,
  SYMBOL_LENGTH,
} from "../../layout/intake-buffers";

/** Of the exemplars of one request, and again of its metadata: the host makes objects of them. */
const BUDGET_BYTES: u64 = 16 << 20;
const ITEM_BYTES: u64 = 64;

const SEEN_SLOTS: u32 = 1 << 18;
const SEEN_WAYS: u32 = 4;

export let exemplarList: usize = 0;
export let metadataList: usize = 0;
/** Metadata listed lately, u64 each: 48 bits of its hash, 16 of the minute. Losing one only means that it is listed again. */
let seen: usize = 0;
let exemplarBytes: u64 = 0;
let metadataBytes: u64 = 0;

export function prepareExemplarsAndMetadata(): void {
  exemplarList = newBuffer();
  metadataList = newBuffer();
}

export function exemplarsAndMetadataIntact(): bool {
  return guardIntact(exemplarList) && guardIntact(metadataList);
}

export function beginExemplarsAndMetadata(): void {
  exemplarBytes = 0;
  metadataBytes = 0;
}

/** Lists the fields with `tag` of the series in [start, end), whose canonical labels were just written. */
export function listExemplars(start: usize, end: usize, tag: u32, idLow: u64, idHigh: u64, token: u32, haPair: u32): void {
  const recordAt = setting(EXEMPLAR_LIST_BYTES);
  let used = recordAt + EXEMPLARS_LABELS + canonicalLength;
  let count: u32 = 0;
  exemplarBytes += canonicalLength;
  reserve(exemplarList, recordAt, used);
  for (let p = start; p < end; ) {
    p = readField(p, end);
    if (fieldTag != tag) continue;
    exemplarBytes += ITEM_BYTES + <u64>(p - payloadAt);
    if (exemplarBytes > BUDGET_BYTES) {
      bump(EXCESS_EXEMPLARS);
      continue;
    }
    const at = reserve(exemplarList, used, used + 8) + used;
    store<u32>(at, <u32>payloadAt);
    store<u32>(at, <u32>(p - payloadAt), 4);
    used += 8;
    count++;
  }
  if (count == 0) return;
  const record = addressOf(exemplarList) + recordAt;
  store<u64>(record, idLow);
  store<u64>(record, idHigh, 8);
  store<u32>(record, token, EXEMPLARS_TOKEN);
  store<u32>(record, haPair, EXEMPLARS_HA_PAIR);
  store<u32>(record, canonicalLength, EXEMPLARS_LABEL_BYTES);
  store<u32>(record, count, EXEMPLARS_COUNT);
  memory.copy(record + EXEMPLARS_LABELS, addressOf(canonical), canonicalLength);
  add(EXEMPLAR_LIST_BYTES, used - recordAt);
}

/** A MetricMetadata message of 1.0. */
export function listMetadata(at: u32, length: u32): void {
  if (setting(IS_FIRST_PASS) != 0) appendMetadata(length, at, length, 0, 0);
}

/** The metadata of the 2.0 series just read, unless it was listed in this minute. */
export function listSeriesMetadata(type: u32, helpRef: u32, unitRef: u32): void {
  if (setting(IS_FIRST_PASS) == 0) return;
  const nameRef = metricNameRef();
  if (nameRef == 0) return;
  const name = symbolAt(nameRef);
  const help = symbolAt(helpRef);
  const unit = symbolAt(unitRef);
  // The symbols' hashes are seeded with the tenant.
  const salt = (((<u64>setting(GENERATION)) << 32) | type) * 0x9e3779b97f4a7c15;
  const hash = load<u64>(name) + rotl<u64>(load<u64>(help, 8), 21) + rotl<u64>(load<u64>(unit), 42) + salt;
  if (!isPending(hash)) return;
  const bytes = <u64>load<u32>(name, SYMBOL_LENGTH) + load<u32>(help, SYMBOL_LENGTH) + load<u32>(unit, SYMBOL_LENGTH);
  appendMetadata(bytes, nameRef, helpRef, unitRef, type);
}

function isPending(hash: u64): bool {
  if (seen == 0) seen = alloc(SEEN_SLOTS << 3);
  const minute = <u16>setting(MINUTE);
  const mark = (hash & ~(<u64>0xffff)) | minute;
  const set = seen + ((<usize>((<u32>hash * SEEN_WAYS) & (SEEN_SLOTS - 1))) << 3);
  let victim = set + ((<usize>(<u32>(hash >> 32) & (SEEN_WAYS - 1))) << 3);
  for (let slot = set; slot < set + (SEEN_WAYS << 3); slot += 8) {
    if (load<u64>(slot) == mark) return false;
    if (load<u16>(slot) != minute || load<u64>(slot) == 0) victim = slot;
  }
  store<u64>(victim, mark);
  return true;
}

function appendMetadata(bytes: u64, first: u32, second: u32, third: u32, fourth: u32): void {
  if (metadataBytes + ITEM_BYTES + bytes > BUDGET_BYTES) {
    bump(EXCESS_METADATA);
    return;
  }
  metadataBytes += ITEM_BYTES + bytes;
  const used = setting(METADATA_LISTED) * METADATA_ENTRY_BYTES;
  const at = reserve(metadataList, used, used + METADATA_ENTRY_BYTES) + used;
  store<u32>(at, first);
  store<u32>(at, second, 4);
  store<u32>(at, third, 8);
  store<u32>(at, fourth, 12);
  bump(METADATA_LISTED);
}
