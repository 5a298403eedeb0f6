/**
 * A row's origin tells apart the sent series that are stored as one. It is 24 bits of a hash of the labels that `extra_label` replaced and,
 * with relabelling, of all labels before it. It depends neither on their order nor on the process, and is 0 if there are none.
 *
 *     origins   u32/row, written only if the request has relabelling or extra labels
 */
import { addressOf, guardIntact, newBuffer, reserve } from "../base/guarded-buffer";
import { hashLow, murmur3 } from "../base/hash";

let origins: usize = 0;
let sum: u64 = 0;

export function beginOrigin(): void {
  sum = 0;
}

/** `slot` is as in canonical.ts. */
export function addToOrigin(slot: usize): void {
  murmur3(load<u32>(slot), load<u32>(slot, 4), 0);
  murmur3(load<u32>(slot, 8), load<u32>(slot, 12), hashLow);
  sum += hashLow;
}

/** Returns that of the series that was checked last. */
export function seriesOrigin(): u32 {
  return sum == 0 ? 0 : max<u32>(1, <u32>(sum >> 40));
}

export function putOrigin(row: u32, origin: u32): void {
  if (origins == 0) origins = newBuffer();
  store<u32>(reserve(origins, row << 2, (row + 1) << 2) + ((<usize>row) << 2), origin);
}

export function originsAddress(): usize {
  return origins == 0 ? 0 : addressOf(origins);
}

export function originsIntact(): bool {
  return origins == 0 || guardIntact(origins);
}
