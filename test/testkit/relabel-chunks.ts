function crc32c(bytes: Uint8Array): number {
  let crc = ~0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc >>> 0;
}

/** Gives the integer histogram chunks of a segment another encoding, in place. Chunks must be shorter than 16 KiB. */
export function relabelHistograms(segment: Buffer, encoding: number): void {
  for (let at = 8; at < segment.length;) {
    let length = segment.readUInt8(at++);
    if (length >= 128) length += 128 * (segment.readUInt8(at++) - 1);
    if (segment[at] === 2) segment[at] = encoding;
    const end = at + 1 + length;
    at = segment.writeUInt32BE(crc32c(segment.subarray(at, end)), end);
  }
}
