import { instantiateKernel } from "./module.ts";

interface OverlapExports {
  inputArea(sizeBytes: number): number;
  overlapSkewMaxMs(): number;
  intervalNear(timesAt: number, count: number, index: number): number;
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
    const [at, count] = [this.#put(storedMs), storedMs.length];
    return samples.filter((one) => !this.#kernel.isCoveredAmong(at, count, one.timestampMs));
  }

  /** Of the last samples; 0 if there are too few. */
  intervalMs(storedMs: Float64Array): number {
    return this.#kernel.intervalNear(this.#put(storedMs), storedMs.length, storedMs.length);
  }

  #put(timesMs: Float64Array): number {
    const at = this.#kernel.inputArea(timesMs.byteLength) >>> 0;
    new Float64Array(this.#kernel.memory.buffer, at, timesMs.length).set(timesMs);
    return at;
  }
}
