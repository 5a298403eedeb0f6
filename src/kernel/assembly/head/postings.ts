/**
 * The refs of the series of a pair, ascending. A list is two words where its owner wants them: u32 address of the refs, u32 count. Their area
 * has the next power of two of places, at least 4. A single ref, the usual case under churn, is stored in place of the address.
 */
import { allocArea, releaseArea } from "../base/memory";
import { tryRecord } from "./series";

const COUNT: usize = 4;

// @ts-ignore: decorator
@inline
function areaBytes(count: u32): usize {
  return count <= 4 ? 16 : <usize>1 << (34 - clz<u32>(count - 1));
}

// @ts-ignore: decorator
@inline
export function refsAddress(list: usize): usize {
  return load<u32>(list, COUNT) <= 1 ? list : <usize>load<u32>(list);
}

/** Bytes that the next `addRef` allocates. */
// @ts-ignore: decorator
@inline
export function postingsGrowth(list: usize): u64 {
  const count = load<u32>(list, COUNT);
  return count == 1 || (count >= 4 && (count & (count - 1)) == 0) ? areaBytes(count + 1) : 0;
}

/** `ref` is not less than any before it. */
export function addRef(list: usize, ref: u32): void {
  const count = load<u32>(list, COUNT);
  let at = refsAddress(list);
  // Only a damaged log names a pair twice in a series.
  if (count != 0 && load<u32>(at + (<usize>(count - 1) << 2)) == ref) return;
  const growth = <usize>postingsGrowth(list);
  if (growth != 0) {
    const area = allocArea(growth);
    memory.copy(area, at, <usize>count << 2);
    if (count > 1) releaseArea(at, areaBytes(count));
    at = area;
    store<u32>(list, <u32>at);
  }
  store<u32>(at + (<usize>count << 2), ref);
  store<u32>(list, count + 1, COUNT);
}

/** Drops refs of series that are gone. Allocates nothing, so it works in a full head. */
export function dropRemoved(list: usize): void {
  const count = load<u32>(list, COUNT);
  const at = refsAddress(list);
  let kept: u32 = 0;
  for (let i: u32 = 0; i < count; i++) {
    const ref = load<u32>(at + (<usize>i << 2));
    if (tryRecord(ref) == 0) continue;
    store<u32>(at + (<usize>kept << 2), ref);
    kept++;
  }
  store<u32>(list, kept, COUNT);
  if (count <= 1) return;
  if (kept <= 1) {
    store<u32>(list, load<u32>(at));
    releaseArea(at, areaBytes(count));
    return;
  }
  for (let size = areaBytes(kept); size < areaBytes(count); size <<= 1) releaseArea(at + size, size);
}
