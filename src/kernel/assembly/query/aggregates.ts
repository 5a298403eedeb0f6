/**
 * Downsampled data as samples, so that the window functions (window.ts) need not know of it. A chunk of encoding 129:
 *
 *     u32 resolution ms | u32 lead ms | count | sum | min | max | counter
 *     each part: uvarint length (0: not there) | u8 encoding (1: XOR) | that many bytes
 *
 * A part has a point for each window [k * resolution, (k + 1) * resolution) with samples, at the window's last millisecond, or at the last
 * sample if the chunk ends there. `lead` is how long before the first point the samples began. (Thanos' AggrChunk with a header:
 * https://github.com/thanos-io/thanos/blob/main/pkg/compact/downsample/aggr.go)
 *
 * Each window is shown as several samples, spread over its time: all with its mean, least or greatest value, or each with its share of the
 * count or sum. So a query that takes in half a window gets half of its count, and a lookback that is shorter than a window finds
 * a value wherever there is one. How many they are is for the host to say (`showAggregates`).
 *
 * A counter is a line through its points, with a sample at each and wherever a window of the query begins or ends. In a chunk resets are
 * levelled out: the counter grows from the first sample on, and gives its last time twice, the second time with the value that the last
 * sample really had. What follows the chunk is lifted by the difference (`levelCounters`), until it falls: then it is a reset for
 * whoever reads the columns too.
 */
import { bufferAddress, bufferLength, newBuffer, putF64, setBufferLength } from "../base/buffer";
import { columnCount, columnTimes, columnValues, isStale, reserveColumns, scratchArea, setColumnCount } from "../chunk/columns";
import { timeAt } from "./window-state";
import { allowRepeatedTimes, decodeXor } from "../chunk/xor-decode";
import { ERROR_ENCODING, ERROR_ORDER, ERROR_TRUNCATED } from "../../layout/chunks";
import { SHOW_COUNT, SHOW_COUNTER, SHOW_MEAN, SHOW_SUM } from "../../layout/query";

const HEADER_BYTES: u32 = 8;
const PIECES_MAX: u32 = 256;
const LEVEL_BYTES: usize = 24;

let shown: u32 = SHOW_MEAN;
let spacing: f64 = Infinity;

/** Windows of the query, as in window-state.ts. */
let firstEnd: f64 = 0;
let endStep: f64 = 0;
let range: f64 = 0;
let steps: f64 = 0;

let partAt: usize = 0;
let partLength: u32 = 0;

/** Chunks whose counters had resets: f64 first time, f64 last time, f64 value of the last sample. */
let levels: usize = 0;

/** Samples of a window stand at most `spacingMs` apart. The others are for counters: the windows of the query. */
export function showAggregates(
  what: u32,
  spacingMs: f64,
  firstEndMs: f64,
  endStepMs: f64,
  rangeMs: f64,
  stepCount: u32,
): void {
  shown = what;
  spacing = spacingMs;
  firstEnd = firstEndMs;
  endStep = endStepMs;
  range = rangeMs;
  steps = <f64>(endStepMs == 0 ? min<u32>(stepCount, 1) : stepCount);
}

export function resetAggregates(): void {
  if (levels == 0) levels = newBuffer();
  setBufferLength(levels, 0);
}

/** Samples as they were written count one each. */
export function countRawSamples(from: u32): void {
  if (shown != SHOW_COUNT) return;
  const values = columnValues();
  const count = columnCount();
  for (let i = from; i < count; i++) {
    const at = values + (<usize>i << 3);
    if (!isStale(load<u64>(at))) store<f64>(at, 1);
  }
}

/**
 * Drops the samples from `before` on that lie in a window of which the columns already have one. Downsampled data cannot be
 * deduplicated by timestamp, so a backfill of the same samples would count twice.
 */
export function dropCoveredWindows(before: u32, resolution: f64): void {
  const times = columnTimes();
  const values = columnValues();
  const count = columnCount();
  let known: u32 = 0;
  let kept = before;
  for (let i = before; i < count; i++) {
    const time = timeAt(times, i);
    const start = floor(time / resolution) * resolution;
    while (known < before && timeAt(times, known) < start) known++;
    if (known < before && timeAt(times, known) < start + resolution) continue;
    store<f64>(times + (<usize>kept << 3), time);
    store<u64>(values + (<usize>kept << 3), load<u64>(values + (<usize>i << 3)));
    kept++;
  }
  setColumnCount(kept);
}

/** As decodeXor. */
export function decodeAggregates(base: usize, length: u32): i32 {
  if (length < HEADER_BYTES) return ERROR_TRUNCATED;
  const resolution = <f64>load<u32>(base);
  const lead = <f64>load<u32>(base, 4);
  if (resolution == 0) return ERROR_ORDER;
  const parts = base + HEADER_BYTES;
  const end = base + length;
  if (shown == SHOW_COUNTER) return decodeCounter(parts, end, resolution);
  let samples: i32;
  let counts: usize = 0;
  if (shown == SHOW_MEAN) {
    samples = decodePart(parts, end, SHOW_COUNT);
    if (samples <= 0) return samples;
    const kept = <usize>samples << 3;
    counts = scratchArea(3 * kept) + 2 * kept;
    memory.copy(counts, columnValues() + (<usize>columnCount() << 3), kept);
    if (decodePart(parts, end, SHOW_SUM) != samples) return ERROR_TRUNCATED;
  } else {
    samples = decodePart(parts, end, shown);
    if (samples <= 0) return samples;
  }
  return <i32>spread(<u32>samples, counts, resolution, lead);
}

export function showsCounters(): bool {
  return shown == SHOW_COUNTER;
}

/** The counts of a chunk's windows, as `decodePart` leaves them. */
export function decodeCounts(base: usize, length: u32): i32 {
  return length < HEADER_BYTES ? ERROR_TRUNCATED : decodePart(base + HEADER_BYTES, base + length, SHOW_COUNT);
}

/** Part `wanted` behind the samples in the columns. 0: it is not there. */
function decodePart(at: usize, end: usize, wanted: u32): i32 {
  for (let part: u32 = 0; part <= wanted; part++) {
    let length: u32 = 0;
    let shift: u32 = 0;
    while (true) {
      if (at >= end || shift > 28) return ERROR_TRUNCATED;
      const byte = <u32>load<u8>(at++);
      length |= (byte & 127) << shift;
      if (byte < 128) break;
      shift += 7;
    }
    if (length != 0 && length >= <u32>(end - at)) return ERROR_TRUNCATED;
    if (part == wanted) {
      if (length == 0) return 0;
      return load<u8>(at) == 1 ? decodeXor(at + 1, length) : ERROR_ENCODING;
    }
    if (length != 0) at += length + 1;
  }
  return 0;
}

/** Moves the points that were decoded last to the scratch area: times, then values. */
function takePoints(samples: u32): usize {
  const bytes = <usize>samples << 3;
  const points = scratchArea(3 * bytes);
  const from = <usize>columnCount() << 3;
  memory.copy(points, columnTimes() + from, bytes);
  memory.copy(points + bytes, columnValues() + from, bytes);
  return points;
}

/** A power of two, so that shares are exact. */
function piecesOf(resolution: f64): u32 {
  let pieces: u32 = 1;
  while (pieces < PIECES_MAX && resolution > spacing * <f64>pieces) pieces <<= 1;
  return pieces;
}

function spread(samples: u32, counts: usize, resolution: f64, lead: f64): u32 {
  const pointTimes = takePoints(samples);
  const pointValues = pointTimes + (<usize>samples << 3);
  const pieces = piecesOf(resolution);
  const width = resolution / <f64>pieces;
  const before = columnCount();
  reserveColumns(before + samples * pieces);
  const times = columnTimes();
  const values = columnValues();
  let at = before;
  let previous = timeAt(pointTimes, 0) - lead - 1;
  for (let i: u32 = 0; i < samples; i++) {
    const last = timeAt(pointTimes, i);
    // Windows of queries are open on the left: one that begins with this window takes in what is behind its first millisecond.
    const begin = max<f64>(floor(last / resolution) * resolution + 1, previous + 1);
    const first = min<f64>(begin, last);
    const span = last - first + 1;
    let shares: u32 = 1;
    while (shares < pieces && span > width * <f64>shares) shares <<= 1;
    const apart = span + 1 >= resolution ? width : span / <f64>shares;
    let value = timeAt(pointValues, i);
    if (counts != 0) value /= timeAt(counts, i);
    else if (shown == SHOW_COUNT || shown == SHOW_SUM) value /= <f64>shares;
    for (let share: u32 = 0; share < shares; share++) {
      store<f64>(times + (<usize>at << 3), first + floor(<f64>share * apart));
      store<f64>(values + (<usize>at << 3), value);
      at++;
    }
    previous = last;
  }
  return at - before;
}

function decodeCounter(parts: usize, end: usize, resolution: f64): i32 {
  allowRepeatedTimes(true);
  const decoded = decodePart(parts, end, SHOW_COUNTER);
  allowRepeatedTimes(false);
  if (decoded <= 0) return decoded;
  const samples = <u32>decoded;
  const pointTimes = takePoints(samples);
  const pointValues = pointTimes + (<usize>samples << 3);
  const lastValue = timeAt(pointValues, samples - 1);
  let to = samples;
  while (to > 1 && timeAt(pointTimes, to - 1) == timeAt(pointTimes, to - 2)) to--;
  const top = to == samples ? lastValue : timeAt(pointValues, samples - 2);
  const lastTime = timeAt(pointTimes, to - 1);
  if (top != lastValue) {
    putF64(levels, timeAt(pointTimes, 0));
    putF64(levels, lastTime);
    putF64(levels, lastValue);
  }
  const before = columnCount();
  let ends = marksUpTo(timeAt(pointTimes, 0), firstEnd);
  let begins = marksUpTo(timeAt(pointTimes, 0), firstEnd - range + 1);
  const marks = marksUpTo(lastTime, firstEnd) - ends + marksUpTo(lastTime, firstEnd - range + 1) - begins;
  reserveColumns(before + to + <u32>marks);
  const times = columnTimes() + (<usize>before << 3);
  const values = columnValues() + (<usize>before << 3);
  let at: usize = 0;
  let from: f64 = 0;
  let fromValue: f64 = 0;
  for (let i: u32 = 0; i < to; i++) {
    const time = timeAt(pointTimes, i);
    const value = i == to - 1 ? top : timeAt(pointValues, i);
    while (i != 0) {
      const end = ends < steps ? firstEnd + endStep * ends : Infinity;
      const begin = begins < steps ? firstEnd - range + 1 + endStep * begins : Infinity;
      const mark = min<f64>(end, begin);
      if (mark > time) break;
      if (mark == end) ends += 1;
      if (mark == begin) begins += 1;
      // Across a gap there is no line.
      if (mark == time || time - from > resolution) continue;
      store<f64>(times + (at << 3), mark);
      store<f64>(values + (at << 3), fromValue + (value - fromValue) * ((mark - from) / (time - from)));
      at++;
    }
    store<f64>(times + (at << 3), time);
    store<f64>(values + (at << 3), value);
    at++;
    from = time;
    fromValue = value;
  }
  return <i32>at;
}

/** How many of the times first + i * endStep, i < steps, are not after `time`. */
function marksUpTo(time: f64, first: f64): f64 {
  if (time < first) return 0;
  return endStep == 0 ? steps : min<f64>(steps, floor((time - first) / endStep) + 1);
}

/** Lifts what follows chunks with resets inside, once the columns are in order. */
export function levelCounters(): void {
  const levelCount = <u32>(bufferLength(levels) / LEVEL_BYTES);
  if (levelCount == 0) return;
  const times = columnTimes();
  const values = columnValues();
  const count = columnCount();
  let level = bufferAddress(levels);
  const levelEnd = level + <usize>levelCount * LEVEL_BYTES;
  let lift: f64 = 0;
  /** What the counter really had last. */
  let real: f64 = -Infinity;
  let inside = false;
  for (let i: u32 = 0; i < count; i++) {
    const at = values + (<usize>i << 3);
    const time = timeAt(times, i);
    const value = load<f64>(at);
    if (value != value) continue;
    while (level < levelEnd && time > load<f64>(level, 8)) {
      if (inside) {
        // `real` is the top of the chunk here.
        lift += real - load<f64>(level, 16);
        real = load<f64>(level, 16);
      }
      inside = false;
      level += LEVEL_BYTES;
    }
    if (value < real) lift = 0;
    real = value;
    if (level < levelEnd && time >= load<f64>(level)) inside = true;
    store<f64>(at, value + lift);
  }
}
