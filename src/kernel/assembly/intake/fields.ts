/** Walks the fields of a protobuf message. */
import { readVarint32, skipField, varint } from "./canonical";

/** Of the field that `readField` read: its tag, and where its payload begins (after the length, if it has one). */
export let fieldTag: u32 = 0;
export let payloadAt: usize = 0;

/** The end of the field at `p`, or 0 if it is malformed. Leaves the value of a varint field in `varint`. Reads into the slack. */
// @ts-ignore: decorator
@inline
export function readField(p: usize, end: usize): usize {
  // Most fields are short and length-delimited, with a tag of one byte.
  const head: u32 = load<u16>(p);
  const next = p + 2 + (head >> 8);
  if ((head & 0x8087) != 2 || (head & 0x78) == 0 || next > end) return readAnyField(p, end);
  fieldTag = head & 0xff;
  payloadAt = p + 2;
  return next;
}

function readAnyField(p: usize, end: usize): usize {
  p = readVarint32(p, end);
  if (p == 0) return 0;
  const tag = varint;
  const next = skipField(tag, p, end);
  fieldTag = <u32>tag;
  payloadAt = (tag & 7) == 2 ? next - <usize>varint : p;
  return next;
}
