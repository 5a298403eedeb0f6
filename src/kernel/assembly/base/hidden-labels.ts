/** Recognises the labels of src/model/hidden-labels.ts by their bytes. The constants are little-endian. */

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
