/**
 * The series of a target share their times, so the edges found in one time column serve all of them. They are remembered by the column's
 * bytes, as long as the windows stay the same. The memo is emptied when it reaches BYTES_MAX.
 */
import { bufferAddress, bufferLength, newBuffer, reserve, setBufferLength } from "../base/buffer";
import { endStep, steps } from "../query/window-state";
import { Edge, enter } from "./edges";
import { FOUND_BYTES, foundAt, Segment } from "./segment";

const BYTES_MAX: usize = 8 << 20;
const SLOT_BITS: u64 = 12;
const SLOTS_BYTES: usize = 4 << <usize>SLOT_BITS;
const PROBES_MAX = 8;
/** An i32 index in the segment and an f64 time. */
const STEP_BYTES: usize = 12;

/** The bytes of the time pages follow, then the steps inside the segment for both edges. */
@unmanaged
class Entry {
  firstTime: f64;
  lastTime: f64;
  minTime: f64;
  maxTime: f64;
  fromTime: f64;
  toTime: f64;
  secondLastTime: f64;
  count: i32;
  from: i32;
  to: i32;
  pageBytes: usize;
  /** The offset of the slot's previous entry, or 0. */
  older: usize;
}

/** The offset of each slot's newest entry, then the entries. */
let memo: usize = 0;
let knownLow: f64 = NaN;
let knownHigh: f64 = NaN;
let knownStep: f64 = NaN;
let knownSteps: u32 = 0;
let knownOffset: i32 = 0;

/** Call before each series. */
export function useMemoFor(low: Edge, high: Edge): void {
  if (memo == 0) memo = newBuffer();
  const isKnown = low.origin == knownLow && high.origin == knownHigh && low.offset == knownOffset;
  if (isKnown && endStep == knownStep && steps == knownSteps) return;
  knownLow = low.origin;
  knownHigh = high.origin;
  knownOffset = low.offset;
  knownStep = endStep;
  knownSteps = steps;
  setBufferLength(memo, 0);
}

/** If the times are known, does what `clip`, `enter` and `locate` would. */
export function recall(segment: Segment, minTime: f64, maxTime: f64, low: Edge, high: Edge): bool {
  if (bufferLength(memo) == 0) return false;
  const pageBytes = segment.timePagesEnd - segment.timePages;
  let offset = load<usize>(slotOf(segment));
  for (let probes = 0; offset != 0 && probes < PROBES_MAX; probes++) {
    const entry = changetype<Entry>(bufferAddress(memo) + offset);
    const pages = changetype<usize>(entry) + offsetof<Entry>();
    offset = entry.older;
    if (entry.firstTime != segment.firstTime || entry.lastTime != segment.lastTime || entry.count != segment.count) continue;
    if (entry.minTime != minTime || entry.maxTime != maxTime || entry.pageBytes != pageBytes) continue;
    if (!areEqual(pages, segment.timePages, pageBytes)) continue;
    segment.from = entry.from;
    segment.to = entry.to;
    segment.fromTime = entry.fromTime;
    segment.toTime = entry.toTime;
    segment.secondLastTime = entry.secondLastTime;
    segment.base -= entry.from;
    restore(high, segment, restore(low, segment, pages + pageBytes));
    return true;
  }
  return false;
}

export function remember(segment: Segment, minTime: f64, maxTime: f64, low: Edge, high: Edge): void {
  const pageBytes = segment.timePagesEnd - segment.timePages;
  const stepCount = (low.end - low.inside + high.end - high.inside) / FOUND_BYTES;
  const size = (offsetof<Entry>() + pageBytes + stepCount * STEP_BYTES + 7) & ~7;
  if (size > BYTES_MAX - SLOTS_BYTES) return;
  if (bufferLength(memo) == 0 || bufferLength(memo) + size > BYTES_MAX) {
    setBufferLength(memo, 0);
    memory.fill(reserve(memo, SLOTS_BYTES), 0, SLOTS_BYTES);
    setBufferLength(memo, SLOTS_BYTES);
  }
  const entry = changetype<Entry>(reserve(memo, size));
  const pages = changetype<usize>(entry) + offsetof<Entry>();
  const slot = slotOf(segment);
  entry.older = load<usize>(slot);
  store<usize>(slot, bufferLength(memo));
  setBufferLength(memo, bufferLength(memo) + size);
  entry.firstTime = segment.firstTime;
  entry.lastTime = segment.lastTime;
  entry.minTime = minTime;
  entry.maxTime = maxTime;
  entry.fromTime = segment.fromTime;
  entry.toTime = segment.toTime;
  entry.secondLastTime = segment.secondLastTime;
  entry.count = segment.count;
  entry.from = segment.from;
  entry.to = segment.to;
  entry.pageBytes = pageBytes;
  memory.copy(pages, segment.timePages, pageBytes);
  save(high, segment.base, save(low, segment.base, pages + pageBytes));
}

function slotOf(segment: Segment): usize {
  const middle = segment.timePages + ((segment.timePagesEnd - segment.timePages) >> 1);
  const times = <u64>(<i64>(segment.firstTime + 3 * segment.lastTime));
  const bytes = load<u64>(middle - 4) ^ rotl<u64>(load<u64>(segment.timePagesEnd - 8), 29);
  return bufferAddress(memo) + (<usize>(((times ^ bytes) * 0x9e3779b97f4a7c15) >> (64 - SLOT_BITS)) << 2);
}

function areEqual(a: usize, b: usize, size: usize): bool {
  if (size < 16) return memory.compare(a, b, size) == 0;
  const last = size - 16;
  let differences = v128.xor(v128.load(a + last), v128.load(b + last));
  for (let i: usize = 0; i < last; i += 16) differences = v128.or(differences, v128.xor(v128.load(a + i), v128.load(b + i)));
  return !v128.any_true(differences);
}

function save(edge: Edge, base: i32, out: usize): usize {
  for (let at = edge.inside, end = edge.end; at < end; at += FOUND_BYTES, out += STEP_BYTES) {
    store<i32>(out, foundAt(at).index - base);
    store<f64>(out, foundAt(at).time, 4);
  }
  return out;
}

function restore(edge: Edge, segment: Segment, from: usize): usize {
  enter(edge, segment);
  const base = segment.base;
  for (let at = edge.inside, end = edge.end; at < end; at += FOUND_BYTES, from += STEP_BYTES) {
    foundAt(at).index = base + load<i32>(from);
    foundAt(at).time = load<f64>(from, 4);
  }
  return from;
}
