import type { HeadExports } from "./head-exports.ts";
import type { HeadMemory } from "./head-memory.ts";

/** A sample of a push after an HA failover that the open chunk does not cover. It was not stored. */
export interface UncheckedSample {
  /** The SeriesId, as four words. */
  readonly id: readonly number[];
  readonly timestampMs: number;
  readonly seriesIndex: number;
  readonly isHistogram: boolean;
}

const ENTRY_BYTES = 32;

/** Those of the last append (assembly/head/failover.ts); undefined if there are none. */
export function uncheckedSamples(
  kernel: HeadExports,
  memory: HeadMemory,
): UncheckedSample[] | undefined {
  const length = kernel.uncheckedLength() / ENTRY_BYTES;
  if (length === 0) return undefined;
  const [{ view }, start] = [memory, kernel.uncheckedAddress() >>> 0];
  return Array.from({ length }, (_, index) => {
    const at = start + ENTRY_BYTES * index;
    return {
      id: [0, 4, 8, 12].map((offset) => view.getUint32(at + offset, true)),
      timestampMs: view.getFloat64(at + 16, true),
      seriesIndex: view.getUint32(at + 24, true),
      isHistogram: view.getUint32(at + 28, true) !== 0,
    };
  });
}
