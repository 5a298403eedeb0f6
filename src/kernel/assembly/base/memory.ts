/**
 * Memory of one kernel instance. There is no garbage collector and no malloc:
 *
 *     0 ─ __heap_base          AssemblyScript's static data (none but a few globals)
 *     __heap_base ─ top        what `alloc` gave out, in order but for the gap, 16-byte aligned, zeroed
 *     top ─ memory.size        free
 *
 * `alloc` never gives memory back; callers that grow tables keep their old areas for reuse (`release`,
 * `allocArea`: power-of-two areas with a free list per size). Growing detaches every view that the host
 * holds: host wrappers compare `memory.buffer` before each use.
 */

const PAGE_BYTES: usize = 65536;
const SYSTEM_PAGE_BYTES: usize = 4096;
const DOUBLING_PAGES: i32 = 512;

/** Before the memory grows. If the host throws, it must drop the instance. */
// @ts-ignore: decorator
@external("host", "growing")
declare function growing(pages: i32): void;

let top: usize = 0;
/** What is left of the room from `leaveGap`. */
let gapAt: usize = 0;
let gapBytes: usize = 0;

/** Free areas by log2 of their size; each free area holds the address of the next one in its first word. */
let freeAreas: usize = 0;

/** `size` bytes, zeroed, 16-byte aligned. Traps when the memory cannot grow (4 GiB). */
export function alloc(size: usize): usize {
  if (size < gapBytes) {
    const takenBytes = (size + 15) & ~15;
    gapBytes -= takenBytes;
    gapAt += takenBytes;
    return gapAt - takenBytes;
  }
  if (top == 0) top = (__heap_base + 15) & ~15;
  const at = top;
  // In 64 bits: the size of a memory of 4 GiB is 0 in 32.
  const end = <u64>at + ((<u64>size + 15) & ~15);
  if (end > u32.MAX_VALUE || <i64>end - untouched > hardLimit) unreachable();
  const have = <u64>memory.size() * PAGE_BYTES;
  if (end > have) {
    const missing = <i32>((end - have + PAGE_BYTES - 1) / PAGE_BYTES);
    const wanted = missing + pagesAhead();
    // The heads' module has no imports.
    // @ts-ignore: defined by tools/build-kernel.ts
    if (isDefined(REPORTS_GROWTH)) growing(wanted);
    if (memory.grow(wanted) < 0 && memory.grow(missing) < 0) unreachable();
  }
  top = <usize>end;
  return at;
}

/** Sets aside the start of a page of the system for later small allocations. Once, and `size` is a multiple of 16. */
export function leaveGap(size: usize): void {
  alloc((SYSTEM_PAGE_BYTES - (top % SYSTEM_PAGE_BYTES)) % SYSTEM_PAGE_BYTES);
  gapAt = alloc(size);
  gapBytes = size;
}

/**
 * An eighth on top keeps the number of grow calls (and of view refreshes in the host) logarithmic. V8 counts a grown memory as
 * newly allocated, so from 64 MB on each call costs a major collection. A large memory with a soft limit, which is a head's,
 * therefore doubles; pages are not resident until they are used.
 */
function pagesAhead(): i32 {
  const pages = memory.size();
  if (pages < DOUBLING_PAGES || softLimit == u32.MAX_VALUE) return pages / 8;
  return max<i32>(pages / 8, min<i32>(pages, <i32>(softLimit / PAGE_BYTES) - pages));
}

// @ts-ignore: decorator
@inline
function sizeClass(size: usize): u32 {
  return size <= 16 ? 4 : 32 - clz<u32>(<u32>size - 1);
}

/** An area of at least `size` bytes (the next power of two), reused if one was released. NOT zeroed when reused. */
export function allocArea(size: usize): usize {
  // Beyond 2 GiB the next power of two is no size.
  if (size > 0x80000000) unreachable();
  if (freeAreas == 0) freeAreas = alloc(33 * sizeof<usize>());
  const slot = freeAreas + (<usize>sizeClass(size)) * sizeof<usize>();
  const free = load<usize>(slot);
  if (free != 0) {
    store<usize>(slot, load<usize>(free));
    return free;
  }
  return alloc(<usize>1 << sizeClass(size));
}

/** Gives back an area that `allocArea` made with the same `size`. */
export function releaseArea(at: usize, size: usize): void {
  const slot = freeAreas + (<usize>sizeClass(size)) * sizeof<usize>();
  store<usize>(at, load<usize>(slot));
  store<usize>(slot, at);
}

let hardLimit: i64 = i64.MAX_VALUE;
/** Bytes that `alloc` gave out, and that their owner will not write to before it calls `touch`. They are not resident. */
let untouched: i64 = 0;

/** `alloc` and `touch` trap beyond it. */
export function setHardLimit(bytes: f64): void {
  hardLimit = <i64>bytes;
}

/** As `alloc`, but only what is passed to `touch` later counts against the hard limit. */
export function allocUntouched(size: usize): usize {
  untouched += size;
  return alloc(size);
}

export function touch(size: usize): void {
  untouched -= size;
  if (<i64>top - untouched > hardLimit) unreachable();
}

export function memoryTouched(): f64 {
  return <f64>(<i64>top - untouched);
}

let softLimit: u64 = u32.MAX_VALUE;

export function setSoftLimit(bytes: u32): void {
  softLimit = bytes;
}

/** Whether `size` more bytes stay under the soft limit. `alloc` itself ignores that limit. */
// @ts-ignore: decorator
@inline
export function hasRoom(size: u64): bool {
  return <u64>top + size <= softLimit;
}

/** Bytes handed out so far, free areas included. */
export function memoryUsed(): usize {
  return top;
}
