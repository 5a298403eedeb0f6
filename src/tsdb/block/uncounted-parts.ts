/** Counts a block's revisions, OTLP starts and further forms of a series' values, which a tenant's usage leaves out. */
import { finish } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { isUncounted, metricOf, partOf, withoutLabels } from "../../storage/hidden-parts.ts";
import { seriesIdOf } from "./block-digest.ts";
import type { BlockStats } from "./block-meta.ts";
import { chunkSampleCount } from "./chunk-writer.ts";

export class UncountedParts {
  #series = 0;
  #samples = 0;
  /** These are the visible ids of the OTLP values of one metric. In the order of labels, they come before the plain series. */
  readonly #valueIds = new Set<string>();
  #metric = "";

  get stats(): Pick<BlockStats, "numUncountedSeries" | "numUncountedSamples"> {
    if (this.#series === 0) return {};
    return { numUncountedSeries: this.#series, numUncountedSamples: this.#samples };
  }

  add(set: EncodedSeriesSet): void {
    let visible: EncodedSeriesSet | undefined;
    for (let series = 0; series < set.seriesCount; series++) {
      const [first, end] = [
        set.chunkOffsets[series] as number,
        set.chunkOffsets[series + 1] as number,
      ];
      if (first === end) continue;
      const part = partOf(set, series);
      if (isUncounted(part)) {
        this.#series++;
        for (let chunk = first; chunk < end; chunk++) this.#samples += chunkSampleCount(set, chunk);
      } else if (part.otlp !== "" || this.#valueIds.size > 0) {
        const metric = metricOf(set, series);
        if (metric !== this.#metric) this.#valueIds.clear();
        this.#metric = metric;
        visible ??= finish(withoutLabels(set));
        const id = seriesIdOf(visible, series).join();
        if (this.#valueIds.has(id)) this.#series++;
        else if (part.otlp !== "") this.#valueIds.add(id);
      }
    }
  }
}
