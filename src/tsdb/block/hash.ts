/** FNV-1a with the high bits folded in, since hash tables use the low ones. */
export function hashBytes(bytes: Uint8Array, begin: number, end: number): number {
  let value = 0x811c9dc5;
  for (let at = begin; at < end; at++) {
    value = Math.imul(value ^ (bytes[at] as number), 0x01000193);
  }
  return value ^ (value >>> 15);
}

/** MurmurHash3's finalizer, a bijection on 32 bits. The result is signed. */
export function mix32(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
