/**
 * The labels that a request sets on all its series (`extra_label`). The host writes them one after the other:
 *
 *     0 name length u32 · 4 value length u32 · 8 name | value
 *
 * Their hash seeds the keys of the table of known series, so a known series costs nothing more.
 */
import { addressOf, guardIntact, newBuffer, reserve } from "../base/guarded-buffer";
import { hashLow, murmur3 } from "../base/hash";
import { addToOrigin } from "./origins";
import { EXTRA_LABEL_HEAD_BYTES, LABEL_SLOT_BYTES } from "../../layout/intake-buffers";

let extraLabels: usize = 0;
/** It is 0 if the request has none. */
export let extraBytes: u32 = 0;

/** Returns where the host writes those of the next request. */
export function extraLabelsInput(length: u32): usize {
  if (extraLabels == 0) extraLabels = newBuffer();
  extraBytes = length;
  return reserve(extraLabels, 0, length);
}

export function extraLabelsIntact(): bool {
  return extraLabels == 0 || guardIntact(extraLabels);
}

export function seededWithExtraLabels(seed: u64): u64 {
  if (extraBytes == 0) return seed;
  murmur3(addressOf(extraLabels), extraBytes, seed);
  return hashLow;
}

/** Sets them among the `count` slots in `buffer` (canonical.ts), and returns the new count. An empty value removes its label. */
export function setExtraLabels(buffer: usize, count: u32): u32 {
  const end = addressOf(extraLabels) + extraBytes;
  for (let p = addressOf(extraLabels); p < end; ) {
    const name = p + EXTRA_LABEL_HEAD_BYTES;
    const nameLength = load<u32>(p);
    const value = name + nameLength;
    const valueLength = load<u32>(p, 4);
    p = value + valueLength;
    // Sorting needs room for one more slot.
    const slots = reserve(buffer, count * LABEL_SLOT_BYTES, (count + 2) * LABEL_SLOT_BYTES);
    let free = slots;
    for (let slot = slots; slot < slots + count * LABEL_SLOT_BYTES; slot += LABEL_SLOT_BYTES) {
      if (!isText(slot, name, nameLength)) {
        v128.store(free, v128.load(slot));
        free += LABEL_SLOT_BYTES;
      } else if (!isText(slot + 8, value, valueLength)) addToOrigin(slot);
    }
    count = <u32>(free - slots) / LABEL_SLOT_BYTES;
    if (valueLength == 0) continue;
    store<u32>(free, <u32>name);
    store<u32>(free, nameLength, 4);
    store<u32>(free, <u32>value, 8);
    store<u32>(free, valueLength, 12);
    count++;
  }
  return count;
}

/** `at` holds an address and a length. */
function isText(at: usize, text: usize, length: u32): bool {
  return load<u32>(at, 4) == length && memory.compare(load<u32>(at), text, length) == 0;
}
