/**
 * Native histograms as queries hold them: the record of layout/float-histogram.ts.
 *
 * A register holds one record that may change its size: u32 address (0: empty) | u32 capacity.
 */
import { exponentialBound } from "./bucket-bounds";
import { allocArea, releaseArea } from "../base/memory";
import { COUNTS, CUSTOMS, CUSTOM_SCHEMA, HINT, NEGATIVES, ORIGINS, POSITIVES, SCHEMA, THRESHOLD } from "../../layout/float-histogram";

/** As in src/model/histogram.ts. */
export const HINT_UNKNOWN: u32 = 0;
export const HINT_RESET: u32 = 1;
export const HINT_NO_RESET: u32 = 2;
export const HINT_GAUGE: u32 = 3;

export const REGISTER_BYTES: u32 = 8;

let registersTotal: usize = 0;

export function schemaOf(h: usize): i32 {
  return load<i32>(h, SCHEMA);
}

export function isCustom(h: usize): bool {
  return schemaOf(h) == CUSTOM_SCHEMA;
}

export function isGauge(h: usize): bool {
  return load<u32>(h, HINT) == HINT_GAUGE;
}

export function makeGauge(h: usize): void {
  store<u32>(h, HINT_GAUGE, HINT);
  store<u32>(h, 0, ORIGINS);
}

export function thresholdOf(h: usize): f64 {
  return load<f64>(h, THRESHOLD);
}

export function bucketsOf(h: usize): u32 {
  return load<u32>(h, POSITIVES) + load<u32>(h, NEGATIVES);
}

/** Side 0 is the positive one. Its buckets are [sideStart, sideEnd). */
export function sideStart(h: usize, side: u32): u32 {
  return side == 0 ? 0 : load<u32>(h, POSITIVES);
}

export function sideEnd(h: usize, side: u32): u32 {
  return side == 0 ? load<u32>(h, POSITIVES) : bucketsOf(h);
}

// @ts-ignore: decorator
@inline
export function countAddress(h: usize, bucket: u32): usize {
  return h + COUNTS + (<usize>bucket << 3);
}

export function indexesOf(h: usize): usize {
  return countAddress(h, bucketsOf(h));
}

// @ts-ignore: decorator
@inline
export function indexAt(indexes: usize, bucket: u32): i32 {
  return load<i32>(indexes + (<usize>bucket << 2));
}

export function customsOf(h: usize): usize {
  return h + recordBytes(bucketsOf(h), 0);
}

export function recordBytes(buckets: u32, customs: u32): usize {
  return COUNTS + (<usize>(buckets + ((buckets + 1) >> 1) + customs) << 3);
}

export function sizeOf(h: usize): usize {
  return recordBytes(bucketsOf(h), load<u32>(h, CUSTOMS));
}

/** The bound of a bucket that is further from zero, without its sign. */
export function boundOf(h: usize, index: i32): f64 {
  if (!isCustom(h)) return exponentialBound(index, schemaOf(h));
  if (index < 0) return -Infinity;
  return <u32>index >= load<u32>(h, CUSTOMS) ? Infinity : load<f64>(customsOf(h) + (<usize>index << 3));
}

export function areWordsEqual(left: usize, right: usize, size: usize): bool {
  for (let at: usize = 0; at < size; at += 8) if (load<u64>(left + at) != load<u64>(right + at)) return false;
  return true;
}

/** The same schema, zero threshold, bucket indexes and custom bounds. */
export function hasSameLayout(a: usize, b: usize): bool {
  if (schemaOf(a) != schemaOf(b) || load<u64>(a, POSITIVES) != load<u64>(b, POSITIVES)) return false;
  if (load<u32>(a, CUSTOMS) != load<u32>(b, CUSTOMS) || thresholdOf(a) != thresholdOf(b)) return false;
  const from = indexesOf(a) - a;
  return areWordsEqual(a + from, b + from, sizeOf(a) - from);
}

/** Finishes a record whose counts are in place, and whose indexes and custom bounds lie behind their places or elsewhere. */
export function closeRecord(h: usize, positives: u32, buckets: u32, indexes: usize, customs: usize): void {
  store<u32>(h, positives, POSITIVES);
  store<u32>(h, buckets - positives, NEGATIVES);
  const to = indexesOf(h);
  memory.copy(to, indexes, <usize>buckets << 2);
  if (buckets & 1) store<u32>(to + (<usize>buckets << 2), 0);
  const bounds = load<u32>(h, CUSTOMS);
  if (bounds != 0) memory.copy(customsOf(h), customs, <usize>bounds << 3);
}

export function recordIn(register: usize): usize {
  return load<u32>(register);
}

/** Room for `size` bytes. What the register held may be gone. */
export function makeRoom(register: usize, size: usize): usize {
  if (size > load<u32>(register, 4)) {
    clearRegister(register);
    const capacity = <usize>1 << (32 - clz<u32>(<u32>size - 1));
    store<u32>(register, <u32>allocArea(max<usize>(size, capacity)));
    store<u32>(register, <u32>capacity, 4);
    registersTotal += capacity;
  }
  return recordIn(register);
}

export function setRegister(register: usize, h: usize): usize {
  const size = sizeOf(h);
  const copy = makeRoom(register, size);
  memory.copy(copy, h, size);
  return copy;
}

export function clearRegister(register: usize): void {
  const capacity = load<u32>(register, 4);
  if (capacity != 0) releaseArea(recordIn(register), capacity);
  registersTotal -= capacity;
  store<u64>(register, 0);
}

/** Of all registers together. */
export function registerBytes(): usize {
  return registersTotal;
}
