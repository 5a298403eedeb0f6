/** Recognises the labels of src/model/hidden-labels.ts by their bytes. The constants are little-endian. */
import { putU8, putU32 } from "./buffer";

/** "__otlp__" */
const OTLP: u64 = 0x5f5f706c746f5f5f;
/** "__revisi" and "vision__" */
const REVISION_HEAD: u64 = 0x6973697665725f5f;
const REVISION_TAIL: u64 = 0x5f5f6e6f69736976;
/** "-sta" and "arts" */
const STARTS_HEAD: u32 = 0x6174732d;
const STARTS_TAIL: u32 = 0x73747261;

// @ts-ignore: decorator
@inline
export function isOtlpLabel(name: usize, length: u32): bool {
  return length == 8 && load<u64>(name) == OTLP;
}

// @ts-ignore: decorator
@inline
export function isRevisionLabel(name: usize, length: u32): bool {
  return length == 12 && load<u64>(name) == REVISION_HEAD && load<u64>(name, 4) == REVISION_TAIL;
}

// @ts-ignore: decorator
@inline
export function isHiddenLabel(name: usize, length: u32): bool {
  return isOtlpLabel(name, length) || isRevisionLabel(name, length);
}

/** Tells whether a value of `__otlp__` ends in "-starts". */
export function isStartsPart(value: usize, length: u32): bool {
  return length > 7 && load<u32>(value + length - 7) == STARTS_HEAD && load<u32>(value + length - 4) == STARTS_TAIL;
}

export function isAfterOtlpLabel(name: usize, length: u32): bool {
  for (let i: u32 = 0; i < min<u32>(length, 8); i++) {
    const order = <i32>load<u8>(name + i) - <i32>((OTLP >> (<u64>i << 3)) & 0xff);
    if (order != 0) return order > 0;
  }
  return length > 8;
}

/** Appends the canonical bytes of `__otlp__="deltas"` or `__otlp__="shared"`. */
export function putValuesLabel(buffer: usize, isDeltas: bool): void {
  putU8(buffer, 8);
  putU32(buffer, <u32>OTLP);
  putU32(buffer, <u32>(OTLP >> 32));
  putU8(buffer, 6);
  putU32(buffer, isDeltas ? 0x746c6564 : 0x72616873);
  putU8(buffer, isDeltas ? 0x61 : 0x65);
  putU8(buffer, isDeltas ? 0x73 : 0x64);
}
