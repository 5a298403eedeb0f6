import { instantiateKernel } from "./module.ts";

interface OverlapExports {
  inputArea(sizeBytes: number): number;
  overlapSkewMaxMs(): number;
  isCoveredAmong(timesAt: number, count: number, timeMs: number): number;
}

/** The heads' rule for the overlap after an HA failover (assembly/head/overlap.ts), for samples read from disk. */
export class OverlapRule {
  readonly #kernel = instantiateKernel<OverlapExports>();
  /** No sample that is later than this after a series' last one overlaps it. */
  readonly skewMaxMs: number = this.#kernel.overlapSkewMaxMs();

  /** The samples around whose time the series has none. `storedMs` ascend. */
  uncovered<Sample extends { readonly timestampMs: number }>(
    storedMs: Float64Array,
    samples: readonly Sample[],
  ): Sample[] {
    const kernel = this.#kernel;
    const at = kernel.inputArea(storedMs.byteLength) >>> 0;
    new Float64Array(kernel.memory.buffer, at, storedMs.length).set(storedMs);
    return samples.filter((one) => !kernel.isCoveredAmong(at, storedMs.length, one.timestampMs));
  }
}
