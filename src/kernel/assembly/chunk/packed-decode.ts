/** Packed chunks (docs/internals/formats/packed-chunk.md) into columns. Each `out` has room for one value more than the chunk has. */
import { ERROR_ORDER, ERROR_PACKED } from "../../layout/chunks";
import { columnCount, columnTimes, columnValues, noteStale, reserveColumns, STALE_BITS } from "./columns";
import * as F from "./packed-format";
import { PackedChunk, readPacked, staleTime } from "./packed-header";
import { Page, readPage, unpackPage } from "./packed-page";
import { hasTrueSummary } from "./packed-summary";

const CHUNK: usize = memory.data(offsetof<PackedChunk>(), 8);
const PAGE: usize = memory.data(offsetof<Page>(), 8);

/** Writes the samples behind those in the columns. Returns their number, or an error code. */
export function decodePacked(base: usize, length: u32, checksSummary: bool = false): i32 {
  const chunk = changetype<PackedChunk>(CHUNK);
  if (!readPacked(chunk, base, length)) return ERROR_PACKED;
  const before = columnCount();
  const samples = chunk.count + chunk.staleCount;
  reserveColumns(before + <u32>samples + 1);
  const times = columnTimes() + (<usize>before << 3);
  const values = columnValues() + (<usize>before << 3);
  if (!unpackTimes(chunk, times) || !unpackValues(chunk, values)) return ERROR_PACKED;
  if (checksSummary && chunk.count > 0 && !hasTrueSummary(chunk, values)) return ERROR_PACKED;
  if (chunk.staleCount == 0) return samples;
  noteStale();
  return insertStaleMarkers(chunk, times, values) ? samples : ERROR_ORDER;
}

/** False unless the times ascend strictly from the chunk's first time to its last. */
export function unpackTimes(chunk: PackedChunk, out: usize): bool {
  const end = out + (<usize>chunk.count << 3);
  const firstTime = chunk.firstTime;
  if (chunk.flags & F.PACKED_REGULAR) {
    const stride = f64x2.splat(2 * chunk.interval);
    let pair = f64x2(firstTime, firstTime + chunk.interval);
    for (let at = out; at < end; at += 16, pair = f64x2.add(pair, stride)) v128.store(at, pair);
    return true;
  }
  if (!unpackColumn(chunk.timePages, chunk.timePagesEnd, chunk.count, out, true)) return false;
  // An odd count is padded with a time that passes the check.
  store<f64>(end, Infinity);
  const origin = f64x2.splat(firstTime);
  let previous = f64x2.splat(-Infinity);
  let ascends = i64x2.splat(-1);
  for (let at = out; at < end; at += 16) {
    const pair = f64x2.add(v128.load(at), origin);
    ascends = v128.and(ascends, f64x2.lt(v128.shuffle<f64>(previous, pair, 1, 2), pair));
    v128.store(at, pair);
    previous = pair;
  }
  return i64x2.all_true(ascends) && load<f64>(out) == firstTime && load<f64>(end - 8) == chunk.lastTime;
}

export function unpackValues(chunk: PackedChunk, out: usize): bool {
  if (!(chunk.flags & F.PACKED_CONSTANT)) return unpackColumn(chunk.pages, chunk.end, chunk.count, out, false);
  const pair = f64x2.splat(chunk.first);
  for (let at = out, end = out + (<usize>chunk.count << 3); at < end; at += 16) v128.store(at, pair);
  return true;
}

function unpackColumn(at: usize, end: usize, count: i32, out: usize, isTimes: bool): bool {
  const page = changetype<Page>(PAGE);
  for (let from = 0; from < count; from += F.PAGE_VALUES) {
    at = readPage(page, at, end, min<i32>(F.PAGE_VALUES, count - from));
    if (at == 0 || (isTimes && page.scale != 1) || !unpackPage(page, out + (<usize>from << 3))) return false;
  }
  return at == end;
}

/** Merges from the back, so that each sample moves once. False if a marker has the time of a value. */
function insertStaleMarkers(chunk: PackedChunk, times: usize, values: usize): bool {
  let unmoved = <usize>chunk.count << 3;
  for (let marker = chunk.staleCount - 1; marker >= 0; marker--) {
    const time = staleTime(chunk, marker);
    const shift = <usize>marker << 3;
    for (; unmoved > 0 && load<f64>(times + unmoved - 8) >= time; unmoved -= 8) {
      if (load<f64>(times + unmoved - 8) == time) return false;
      store<u64>(times + unmoved + shift, load<u64>(times + unmoved - 8));
      store<u64>(values + unmoved + shift, load<u64>(values + unmoved - 8));
    }
    store<f64>(times + unmoved + shift, time);
    store<u64>(values + unmoved + shift, STALE_BITS);
  }
  return true;
}
