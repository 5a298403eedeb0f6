/** The part of a series that a lookup is at, and access to its values. Only the pages that are asked for are read. */
import { alloc } from "../base/memory";
import { unpackTimes, unpackValues } from "../chunk/packed-decode";
import { PACKED_CONSTANT, PackedChunk } from "../chunk/packed-header";
import { isDirect, PAGE_SHIFT, PAGE_VALUES, Page, readPage, skipPage, unpackPage, valueAt } from "../chunk/packed-page";
import { timeAt } from "../query/window-state";

/** A packed chunk, or samples in the columns. Indexes count from its first value. */
@unmanaged
export class Segment extends PackedChunk {
  /** The samples [from, to) are left after clipping. */
  from: i32;
  to: i32;
  fromTime: f64;
  /** Of the samples `to - 1` and `to - 2`. */
  toTime: f64;
  secondLastTime: f64;
  /** Added to an index, it gives the sample's index in the series. */
  base: i32;
  /** Columns, or 0 while they are packed. */
  times: usize;
  values: usize;
}

const SEGMENT: usize = memory.data(offsetof<Segment>(), 8);
const PAGE: usize = memory.data(offsetof<Page>(), 8);
const COLUMN_BYTES: usize = 8 << 16;

let timesArea: usize = 0;
let valuesArea: usize = 0;
/** The page in PAGE, or -1, and where the next one begins. */
let pageNumber: i32 = -1;
let nextPage: usize = 0;
let isPageUnpacked: bool = false;

/** Set by any malformed page. The results are then meaningless, but reading on is safe. */
export let isDamaged: bool = false;

export function beginSegments(): void {
  isDamaged = false;
  if (timesArea != 0) return;
  timesArea = alloc(COLUMN_BYTES);
  valuesArea = alloc(COLUMN_BYTES);
}

/** There is one segment at a time; the caller describes it. */
export function nextSegment(): Segment {
  const segment = changetype<Segment>(SEGMENT);
  segment.times = 0;
  segment.values = 0;
  pageNumber = -1;
  return segment;
}

/** Returns 0 if they are malformed. */
export function timesOf(segment: Segment): usize {
  if (segment.times == 0 && unpackTimes(segment, timesArea)) segment.times = timesArea;
  return segment.times;
}

export function valuesOf(segment: Segment): usize {
  if (segment.values != 0) return segment.values;
  if (!unpackValues(segment, valuesArea)) isDamaged = true;
  return (segment.values = valuesArea);
}

export function valueOf(segment: Segment, index: i32): f64 {
  if (segment.values != 0) return timeAt(segment.values, index);
  if (index == 0 || segment.flags & PACKED_CONSTANT) return segment.first;
  if (index == segment.count - 1) return segment.last;
  const page = changetype<Page>(PAGE);
  if (!seekPage(segment, index >> PAGE_SHIFT)) return 0;
  return isDirect(page) ? valueAt(page, index & (PAGE_VALUES - 1)) : scaled(timeAt(unpackedPage(), index), page.unpackedScale);
}

/** For a step, the sample at one edge of its window. */
@unmanaged
export class Found {
  time: f64;
  value: f64;
  /** In the series. */
  index: i32;
}

export const FOUND_BYTES: usize = 24;

// @ts-ignore: decorator
@inline
export function foundAt(at: usize): Found {
  return changetype<Found>(at);
}

/** Fills in the values of two lists of Found, [a, aEnd) and [b, bEnd). The indexes of each ascend, and are in the segment. */
export function fetchValues(segment: Segment, a: usize, aEnd: usize, b: usize, bEnd: usize): void {
  const base = segment.base;
  if (segment.values != 0) {
    pick(a, aEnd, segment.values, 1, base, i32.MAX_VALUE);
    pick(b, bEnd, segment.values, 1, base, i32.MAX_VALUE);
    return;
  }
  const isConstant = (segment.flags & PACKED_CONSTANT) != 0;
  const firstsEnd = isConstant ? i32.MAX_VALUE : base + 1;
  a = repeat(a, aEnd, segment.first, firstsEnd);
  b = repeat(b, bEnd, segment.first, firstsEnd);
  while (a < aEnd || b < bEnd) {
    const wanted = min(a < aEnd ? foundAt(a).index : i32.MAX_VALUE, b < bEnd ? foundAt(b).index : i32.MAX_VALUE);
    const number = (wanted - base) >> PAGE_SHIFT;
    if (!seekPage(segment, number)) return;
    const pageBase = base + (number << PAGE_SHIFT);
    if (isDirect(changetype<Page>(PAGE))) {
      a = pickDirectly(a, aEnd, pageBase);
      b = pickDirectly(b, bEnd, pageBase);
    } else {
      const values = unpackedPage();
      const scale = changetype<Page>(PAGE).unpackedScale;
      a = pick(a, aEnd, values, scale, base, pageBase + PAGE_VALUES);
      b = pick(b, bEnd, values, scale, base, pageBase + PAGE_VALUES);
    }
  }
}

// @ts-ignore: decorator
@inline
function repeat(at: usize, end: usize, value: f64, until: i32): usize {
  for (; at < end && foundAt(at).index < until; at += FOUND_BYTES) foundAt(at).value = value;
  return at;
}

// @ts-ignore: decorator
@inline
function scaled(value: f64, scale: f64): f64 {
  // A division would change a NaN's bits.
  if (scale == 1) return value;
  return value / scale;
}

// @ts-ignore: decorator
@inline
function pick(at: usize, end: usize, values: usize, scale: f64, base: i32, until: i32): usize {
  for (; at < end && foundAt(at).index < until; at += FOUND_BYTES) {
    foundAt(at).value = scaled(timeAt(values, foundAt(at).index - base), scale);
  }
  return at;
}

function pickDirectly(at: usize, end: usize, pageBase: i32): usize {
  for (; at < end && foundAt(at).index < pageBase + PAGE_VALUES; at += FOUND_BYTES) {
    foundAt(at).value = valueAt(changetype<Page>(PAGE), foundAt(at).index - pageBase);
  }
  return at;
}

function seekPage(segment: Segment, number: i32): bool {
  if (number == pageNumber) return true;
  const isAhead = pageNumber >= 0 && number > pageNumber;
  let at = isAhead ? nextPage : segment.pages;
  for (let skipped = isAhead ? pageNumber + 1 : 0; skipped < number && at != 0; skipped++) at = skipPage(at, segment.end);
  const count = min<i32>(PAGE_VALUES, segment.count - (number << PAGE_SHIFT));
  nextPage = at == 0 ? 0 : readPage(changetype<Page>(PAGE), at, segment.end, count);
  pageNumber = nextPage == 0 ? -1 : number;
  isPageUnpacked = false;
  if (nextPage == 0) isDamaged = true;
  return nextPage != 0;
}

/** Returns a column of the segment's values, of which only the current page is valid, and not yet scaled. */
function unpackedPage(): usize {
  if (!isPageUnpacked && !unpackPage(changetype<Page>(PAGE), valuesArea, true)) isDamaged = true;
  isPageUnpacked = true;
  return valuesArea - (<usize>pageNumber << (PAGE_SHIFT + 3));
}
