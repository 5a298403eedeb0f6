/** Counts a block's revisions and OTLP starts, which a tenant's usage leaves out. */
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { isUncounted, partOf } from "../../storage/hidden-parts.ts";
import type { BlockStats } from "./block-meta.ts";
import { chunkSampleCount } from "./chunk-writer.ts";

export class UncountedParts {
  #series = 0;
  #samples = 0;

  get stats(): Pick<BlockStats, "numUncountedSeries" | "numUncountedSamples"> {
    if (this.#series === 0) return {};
    return { numUncountedSeries: this.#series, numUncountedSamples: this.#samples };
  }

  add(set: EncodedSeriesSet): void {
    for (let series = 0; series < set.seriesCount; series++) {
      const [first, end] = [
        set.chunkOffsets[series] as number,
        set.chunkOffsets[series + 1] as number,
      ];
      if (first === end || !isUncounted(partOf(set, series))) continue;
      this.#series++;
      for (let chunk = first; chunk < end; chunk++) this.#samples += chunkSampleCount(set, chunk);
    }
  }
}
