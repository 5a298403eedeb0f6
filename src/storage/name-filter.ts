/** A Bloom filter of metric names, as 32-bit words. The head fills it (kernel/assembly/head/late-names.ts). */
import { NAME_FILTER_BITS } from "../kernel/layout/head-report.ts";

export const NAME_FILTER_WORDS: number = NAME_FILTER_BITS / 32;

/** Returns a test of whether a filter may have the name. An absent filter has all names. */
export function nameTest(name: string): (filter: readonly number[] | undefined) => boolean {
  // This is FNV-1a.
  let hash = 0x811c9dc5;
  for (const byte of Buffer.from(name)) hash = Math.imul(hash ^ byte, 0x01000193) >>> 0;
  const bits = [hash % NAME_FILTER_BITS, (hash >>> 16) % NAME_FILTER_BITS];
  return (filter) =>
    filter === undefined || bits.every((bit) => ((filter[bit >> 5] ?? 0) >>> (bit & 31)) & 1);
}
