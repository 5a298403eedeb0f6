/**
 * The symbol table of a remote write 2.0 request, and the label references of the series being read.
 *
 *     symbols    see layout/intake-buffers.ts
 *     refs       u32 each: name, value, name, value …
 *     gathered   label fields as remote write 1.0 has them, for canonical.ts
 *
 * Each symbol is hashed once per request. A series' hash is mixed from those of its symbols, so it does not depend on their
 * numbers, and a known series is found without touching its label bytes.
 */
import { readVarint, varint, writeBytes, writeVarint } from "./canonical";
import { addressOf, guardIntact, newBuffer, reserve } from "../base/guarded-buffer";
import { hashHigh, hashLow, murmur3 } from "../base/hash";
import { decodeShortVarints, OVERRUN_BYTES } from "../base/short-varints";
import { SYMBOL_ADDRESS, SYMBOL_BYTES, SYMBOL_LENGTH } from "../../layout/intake-buffers";

/** Tags and lengths of a Label field, at most. */
const LABEL_OVERHEAD_BYTES: u32 = 18;

export let symbols: usize = 0;
export let symbolCount: u32 = 0;
export let gathered: usize = 0;
let refs: usize = 0;
export let refCount: u32 = 0;

/** Results of `hashRefs`. */
export let refsLow: u64 = 0;
export let refsHigh: u64 = 0;
export let refsTextBytes: u64 = 0;
export let badRef: u32 = 0;

export function prepareSymbols(): void {
  symbols = newBuffer();
  gathered = newBuffer();
  refs = newBuffer();
}

export function symbolsIntact(): bool {
  return guardIntact(symbols) && guardIntact(gathered) && guardIntact(refs);
}

export function clearSymbols(): void {
  symbolCount = 0;
}

// @ts-ignore: decorator
@inline
export function symbolAt(ref: u32): usize {
  return addressOf(symbols) + <usize>ref * SYMBOL_BYTES;
}

export function addSymbol(at: usize, length: u32, seed: u64): void {
  const used = symbolCount * SYMBOL_BYTES;
  const symbol = reserve(symbols, used, used + 32) + used;
  murmur3(at, length, seed);
  store<u64>(symbol, hashLow);
  store<u64>(symbol, hashHigh, 8);
  store<u32>(symbol, <u32>at, SYMBOL_ADDRESS);
  store<u32>(symbol, length, SYMBOL_LENGTH);
  symbolCount++;
}

// @ts-ignore: decorator
@inline
export function clearRefs(): void {
  refCount = 0;
}

/** Appends the varints in [p, end). False if one is cut off. */
export function readRefs(p: usize, end: usize): bool {
  if (p == end) return true;
  const start = reserve(refs, refCount << 2, ((refCount + <u32>(end - p)) << 2) + OVERRUN_BYTES);
  const first = start + ((<usize>refCount) << 2);
  let out = decodeShortVarints(p, end, first, false);
  if (out == 0) {
    for (out = first; p < end; out += 4) {
      p = readVarint(p, end);
      if (p == 0) return false;
      store<u32>(out, <u32>min<u64>(varint, u32.MAX_VALUE));
    }
  }
  refCount = <u32>((out - start) >> 2);
  return true;
}

/** False, with `badRef`, if a reference is out of range. */
export function hashRefs(): bool {
  const table = addressOf(symbols);
  const count = symbolCount;
  let h1: u64 = refCount;
  let h2: u64 = refCount;
  let bytes: u64 = 0;
  const end = addressOf(refs) + ((<usize>refCount) << 2);
  for (let at = addressOf(refs); at < end; at += 4) {
    const ref = load<u32>(at);
    if (ref >= count) {
      badRef = ref;
      return false;
    }
    const symbol = table + <usize>ref * SYMBOL_BYTES;
    // MurmurHash3's step, on blocks that are mixed already.
    h1 = (rotl<u64>(h1 ^ load<u64>(symbol), 27) + h2) * 5 + 0x52dce729;
    h2 = (rotl<u64>(h2 ^ load<u64>(symbol, 8), 31) + h1) * 5 + 0x38495ab5;
    bytes += load<u32>(symbol, SYMBOL_LENGTH);
  }
  refsLow = h1;
  refsHigh = h2;
  refsTextBytes = bytes;
  return true;
}

/** The symbol that is the value of `__name__`, or 0. After `hashRefs`. */
export function metricNameRef(): u32 {
  return valueRefOf(0x5f5f656d616e5f5f);
}

/** After `hashRefs`. */
export function hasQuantileLabel(): bool {
  return valueRefOf(0x656c69746e617571) != 0;
}

/** `wanted` is a label name of eight bytes, little-endian. */
function valueRefOf(wanted: u64): u32 {
  const end = addressOf(refs) + ((<usize>refCount) << 2);
  for (let at = addressOf(refs); at < end; at += 8) {
    const name = symbolAt(load<u32>(at));
    if (load<u32>(name, SYMBOL_LENGTH) == 8 && load<u64>(load<u32>(name, SYMBOL_ADDRESS)) == wanted) return load<u32>(at, 4);
  }
  return 0;
}

/** Writes the labels to `gathered` and returns their length. After `hashRefs`. */
export function expandRefs(): u32 {
  const bytesMax = refsTextBytes + <u64>(refCount >> 1) * LABEL_OVERHEAD_BYTES;
  const start = reserve(gathered, 0, <u32>min<u64>(bytesMax, u32.MAX_VALUE));
  let out = start;
  const end = addressOf(refs) + ((<usize>refCount) << 2);
  for (let at = addressOf(refs); at < end; at += 8) {
    const name = symbolAt(load<u32>(at));
    const value = symbolAt(load<u32>(at, 4));
    store<u8>(out, 10);
    out = writeVarint(out + 1, fieldBytes(name) + fieldBytes(value));
    out = writeSymbol(writeSymbol(out, 10, name), 18, value);
  }
  return <u32>(out - start);
}

function fieldBytes(symbol: usize): u32 {
  const length = load<u32>(symbol, SYMBOL_LENGTH);
  return 1 + (38 - clz<u32>(length | 1)) / 7 + length;
}

function writeSymbol(out: usize, tag: u8, symbol: usize): usize {
  const length = load<u32>(symbol, SYMBOL_LENGTH);
  store<u8>(out, tag);
  return writeBytes(writeVarint(out + 1, length), load<u32>(symbol, SYMBOL_ADDRESS), length);
}
