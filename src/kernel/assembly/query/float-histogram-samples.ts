/**
 * The histogram samples of one series, beside its float columns (chunk/columns.ts).
 *
 *     entries   one per sample (layout/float-histogram.ts)
 *     records   8 unused bytes | records (float-histogram.ts)
 *
 * Times grow strictly. A hint that there was no reset refers to the previous entry.
 */
import { bufferAddress, bufferLength, reserve, setBufferLength } from "../base/buffer";
import { HINT_NO_RESET, HINT_RESET, isCustom, isGauge, recordIn, setRegister } from "./float-histogram";
import { adoptBounds, hasSameBounds, keepCommonBounds } from "./float-histogram-bounds";
import { addTo, hasChanged, hasFallen, isReset, multiply, takeMathNotes } from "./float-histogram-math";
import { appendRecord } from "./float-histogram-rows";
import { ENTRY_BYTES, ENTRY_OFFSET, ENTRY_TRANSITIONS, HINT } from "../../layout/float-histogram";

export const ENTRIES = memory.data(12, 4);
export const RECORDS = memory.data(12, 4);

/** Sets the number of entries and gives their address, for the host to fill. */
export function sampleEntries(count: u32): usize {
  setBufferLength(ENTRIES, 0);
  const at = reserve(ENTRIES, count * ENTRY_BYTES);
  setBufferLength(ENTRIES, count * ENTRY_BYTES);
  return at;
}

/** The same for the bytes of the records. */
export function sampleRecords(size: usize): usize {
  setBufferLength(RECORDS, 0);
  const at = reserve(RECORDS, size);
  setBufferLength(RECORDS, size);
  return at;
}

export function sampleCount(): u32 {
  return <u32>(bufferLength(ENTRIES) / ENTRY_BYTES);
}

export function entryOf(i: u32): usize {
  return bufferAddress(ENTRIES) + i * ENTRY_BYTES;
}

export function sampleTime(i: u32): f64 {
  return load<f64>(entryOf(i));
}

export function recordAtOffset(offset: u32): usize {
  return bufferAddress(RECORDS) + offset;
}

export function sampleOffset(i: u32): u32 {
  return load<u32>(entryOf(i), ENTRY_OFFSET);
}

export function sampleAt(i: u32): usize {
  return recordAtOffset(sampleOffset(i));
}

/** Of samples (low, last], after `countTransitions`. */
export function transitionsBetween(low: u32, last: u32): u32 {
  return load<u32>(entryOf(last), ENTRY_TRANSITIONS) - load<u32>(entryOf(low), ENTRY_TRANSITIONS);
}

/** Counts resets, or else changes, once for all windows. There must be no staleness markers. */
export function countTransitions(resetsOnly: bool): void {
  let total: u32 = 0;
  for (let i: u32 = 0, count = sampleCount(); i < count; i++) {
    if (i != 0) {
      const previous = sampleAt(i - 1);
      total += <u32>(resetsOnly ? isReset(previous, sampleAt(i)) : hasChanged(previous, sampleAt(i)));
    }
    store<u32>(entryOf(i), total, ENTRY_TRANSITIONS);
  }
}

/** How a sample follows the one before it; see src/promql/dedup/histogram-splice.ts. */
const STEP_RESET: u32 = 0;
const STEP_CONTINUES: u32 = 1;
const STEP_SAME_COUNTER: u32 = 2;
const STEP_MAY_RESET: u32 = 4;

const SPLICED = memory.data(8, 8);
const GROWTH = memory.data(8, 8);

/**
 * Makes one counter of entries that come from several replicas. `steps` has four f64 for each entry: its STEP, the offsets of two
 * records of one replica, and the share of their difference by which the counter grew if the samples cannot be compared.
 */
export function spliceSamples(steps: usize): void {
  let lastSampled: u32 = 0;
  let isShifted = false;
  for (let i: u32 = 0, count = sampleCount(); i < count; i++, steps += 32) {
    const sampled = sampleOffset(i);
    const step = <u32>load<f64>(steps);
    const previous = lastSampled;
    lastSampled = sampled;
    const h = recordAtOffset(sampled);
    if (isGauge(h)) {
      isShifted = false;
      continue;
    }
    const isCompared = step == STEP_SAME_COUNTER || step == STEP_MAY_RESET;
    const isAsSampled = step == STEP_CONTINUES || (isCompared && !hasFallen(recordAtOffset(previous), h));
    let continues = isAsSampled;
    if (isAsSampled) {
      if (isShifted) continues = grow(i, previous, sampled, 1);
    } else if (step != STEP_RESET && step != STEP_MAY_RESET) {
      continues = grow(i, <u32>load<f64>(steps, 8), <u32>load<f64>(steps, 16), load<f64>(steps, 24));
      isShifted = true;
    }
    if (!continues) isShifted = false;
    store<u32>(sampleAt(i), continues ? HINT_NO_RESET : HINT_RESET, HINT);
  }
  // The windows that span a change of bounds report it themselves.
  takeMathNotes();
}

/** Replaces sample `i` by its predecessor plus a share of `to` minus `from`. False if their buckets are incompatible. */
function grow(i: u32, from: u32, to: u32, share: f64): bool {
  setRegister(GROWTH, recordAtOffset(to));
  if (addTo(GROWTH, recordAtOffset(from), -1) != 0) return false;
  multiply(recordIn(GROWTH), share);
  setRegister(SPLICED, sampleAt(i - 1));
  if (addTo(SPLICED, recordIn(GROWTH), 1) != 0) return false;
  // Otherwise all later samples would be left with the bounds that were common to this change.
  if (isCustom(recordIn(SPLICED)) && isCustom(sampleAt(i)) && !hasSameBounds(recordIn(SPLICED), sampleAt(i))) {
    keepCommonBounds(recordIn(SPLICED), sampleAt(i));
    adoptBounds(SPLICED, sampleAt(i));
  }
  const offset = appendRecord(RECORDS, recordIn(SPLICED));
  if (offset != 0) store<u32>(entryOf(i), offset, ENTRY_OFFSET);
  return offset != 0;
}
