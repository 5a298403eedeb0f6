/**
 * Growing buffers with guards. A buffer is named by the address of its descriptor:
 *
 *     descriptor   0 address u32 · 4 capacity u32 (bytes, without slack and guards) · 8 ahead u32
 *     area         16 guard bytes | capacity | 32 slack bytes | 16 guard bytes | ahead
 *
 * Wide loads and stores may run over into the slack. The guards are never written after the buffer is made:
 * `guardIntact` tells whether anything did, for the fuzzer and for assertions.
 */
import { alloc, allocArea, allocUntouched, releaseArea, touch } from "./memory";

const GUARD: u64 = 0xa5c3965a3c69f00f;
const GUARD_BYTES: usize = 16;
export const SLACK_BYTES: usize = 32;
const OVERHEAD_BYTES: usize = 2 * GUARD_BYTES + SLACK_BYTES;

export function newBuffer(): usize {
  return alloc(12);
}

// @ts-ignore: decorator
@inline
export function addressOf(buffer: usize): usize {
  return load<u32>(buffer);
}

// @ts-ignore: decorator
@inline
export function capacityOf(buffer: usize): u32 {
  return load<u32>(buffer, 4);
}

/** Room for `wanted` bytes, keeping the first `used`; returns the address, which changes when it grows. */
// @ts-ignore: decorator
@inline
export function reserve(buffer: usize, used: u32, wanted: u32): usize {
  const at = addressOf(buffer);
  return at != 0 && wanted <= capacityOf(buffer) ? at : grow(buffer, used, wanted);
}

/** For an empty buffer: lets it grow to `bytes` in place. Only the part that is reserved later counts as memory in use. */
export function reserveAhead(buffer: usize, bytes: u32): void {
  if (addressOf(buffer) != 0 && bytes <= capacityOf(buffer) + load<u32>(buffer, 8)) return;
  const areaBytes = areaBytesFor(bytes);
  moveTo(buffer, allocUntouched(areaBytes), 0, 0);
  store<u32>(buffer, <u32>(areaBytes - OVERHEAD_BYTES), 8);
}

function grow(buffer: usize, used: u32, wanted: u32): usize {
  const capacity = capacityOf(buffer);
  const ahead = load<u32>(buffer, 8);
  if (ahead != 0 && wanted - capacity <= ahead) {
    const more = min<u32>(ahead, max<u32>(wanted - capacity, max<u32>(capacity >> 4, 4096)));
    touch(more);
    store<u32>(buffer, ahead - more, 8);
    setCapacity(buffer, capacity + more);
  } else {
    const areaBytes = areaBytesFor(wanted);
    moveTo(buffer, allocArea(areaBytes), <u32>(areaBytes - OVERHEAD_BYTES), used);
  }
  return addressOf(buffer);
}

/** Areas are powers of two. 2 GiB is far above any limit on requests. */
function areaBytesFor(wanted: u32): usize {
  if (wanted > 0x7fffff00) unreachable();
  return <usize>1 << (32 - clz<u32>(wanted + <u32>OVERHEAD_BYTES - 1));
}

function moveTo(buffer: usize, area: usize, capacity: u32, used: u32): void {
  const at = addressOf(buffer);
  if (used > 0) memory.copy(area + GUARD_BYTES, at, used);
  store<u64>(area, GUARD);
  store<u64>(area, GUARD, 8);
  // The next user of an area with untouched bytes would not count them.
  if (at != 0 && load<u32>(buffer, 8) == 0) releaseArea(at - GUARD_BYTES, <usize>capacityOf(buffer) + OVERHEAD_BYTES);
  store<u32>(buffer, <u32>(area + GUARD_BYTES));
  store<u32>(buffer, 0, 8);
  setCapacity(buffer, capacity);
}

function setCapacity(buffer: usize, capacity: u32): void {
  const after = addressOf(buffer) + capacity + SLACK_BYTES;
  store<u64>(after, GUARD);
  store<u64>(after, GUARD, 8);
  store<u32>(buffer, capacity, 4);
}

/** Gives the area back if it is large, so that one big request does not cost memory for good. What it held is gone. */
export function releaseLarge(buffer: usize, keepBytes: u32): void {
  const capacity = load<u32>(buffer, 4);
  if (capacity <= keepBytes) return;
  releaseArea(<usize>load<u32>(buffer) - GUARD_BYTES, <usize>capacity + OVERHEAD_BYTES);
  store<u32>(buffer, 0);
  store<u32>(buffer, 0, 4);
}

export function guardIntact(buffer: usize): bool {
  const at = <usize>load<u32>(buffer);
  if (at == 0) return true;
  const after = at + load<u32>(buffer, 4) + SLACK_BYTES;
  return (
    load<u64>(at - 16) == GUARD &&
    load<u64>(at - 8) == GUARD &&
    load<u64>(after) == GUARD &&
    load<u64>(after, 8) == GUARD
  );
}
