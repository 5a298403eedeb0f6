export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Gives the position behind the copy. For a few dozen bytes this beats a call into native code. */
export function copyShort(
  target: DataView,
  at: number,
  source: DataView,
  start: number,
  end: number,
): number {
  let to = at;
  let from = start;
  for (; from + 4 <= end; from += 4, to += 4)
    target.setInt32(to, source.getInt32(from, true), true);
  for (; from < end; from++) target.setUint8(to++, source.getUint8(from));
  return to;
}
