/**
 * Reads the varints of a packed chunk. A read takes at most 10 bytes and checks no bound: callers compare `cursor` with their end after
 * at most four reads, which INPUT_SLACK_BYTES allows for.
 */

export let cursor: usize = 0;

// @ts-ignore: decorator
@inline
export function moveTo(at: usize): void {
  cursor = at;
}

// @ts-ignore: decorator
@inline
export function nextByte(): u32 {
  return load<u8>(cursor++);
}

// @ts-ignore: decorator
@inline
export function nextWord(): u64 {
  cursor += 8;
  return load<u64>(cursor - 8);
}

// @ts-ignore: decorator
@inline
export function nextVarint(): u64 {
  let at = cursor;
  let byte = <u64>load<u8>(at++);
  let value = byte & 127;
  for (let shift: u64 = 7; byte > 127 && shift < 64; shift += 7) {
    byte = <u64>load<u8>(at++);
    value |= (byte & 127) << shift;
  }
  cursor = at;
  return value;
}

// @ts-ignore: decorator
@inline
export function nextSigned(): i64 {
  const value = nextVarint();
  return <i64>(value >> 1) ^ -(<i64>(value & 1));
}

/** Reads a length, and returns the end of that many bytes after it, or 0 if they do not fit before `end`. */
// @ts-ignore: decorator
@inline
export function nextSection(end: usize): usize {
  const length = nextVarint();
  return cursor > end || length > <u64>(end - cursor) ? 0 : cursor + <usize>length;
}
