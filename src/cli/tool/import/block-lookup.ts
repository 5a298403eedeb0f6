/** Reads the sample times of single series from a block of the source, deleted ones included. */
import { OpError } from "../../../base/errors.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import { type Labels, METRIC_NAME } from "../../../model/labels.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { Block } from "../../../tsdb/block/block.ts";
import { SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import { queryableLabels } from "./probes.ts";
import type { SourceBlock } from "./source.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

export interface SeriesTimes {
  readonly labels: Labels;
  /** Ascending. */
  readonly times: readonly number[];
}

/** What is corrupt reads as absent here. The verification of the block names it. */
export class BlockLookup {
  readonly #source: SourceBlock;
  readonly #codec = new SampleCodec();
  #block: Promise<Block> | undefined;

  constructor(source: SourceBlock) {
    this.#source = source;
  }

  async timesOf(labels: Labels, range: TimeRange): Promise<readonly number[]> {
    const found = await this.#read(async (block) => {
      const refs = await block.refs(labels.map((label) => ({ ...label, type: "=" })));
      const all = await block.labelsOfRefs(refs, range);
      const { labelOffsets } = all.labels;
      const sizeOf = (i: number): number =>
        (labelOffsets[i + 1] as number) - (labelOffsets[i] as number);
      const exact = all.refs.filter((_, i) => sizeOf(i) === labels.length);
      return (await block.selectRefs(exact, range)).set;
    });
    return found[0]?.times ?? [];
  }

  /** At most `count` series, spread over those of the metric, or over all. */
  async some(count: number, metric?: string): Promise<SeriesTimes[]> {
    return await this.#read(async (block) => {
      const refs = await block.refs(
        metric === undefined ? [] : [{ type: "=", name: METRIC_NAME, value: metric }],
      );
      const stride = Math.ceil(refs.length / count);
      const picked = refs.filter((_, i) => i % stride === 0);
      return (await block.selectRefs(picked, ALL_TIME)).set;
    });
  }

  async #read(select: (block: Block) => Promise<EncodedSeriesSet>): Promise<SeriesTimes[]> {
    const found: SeriesTimes[] = [];
    try {
      this.#block ??= Block.open({ ...this.#source, tombstones: undefined });
      const set = await select(await this.#block);
      for (let series = 0; series < set.seriesCount; series++) {
        const labels = queryableLabels(set, series);
        const chunks = chunksOf(set, series, ALL_TIME).sort((a, b) => a.minTimeMs - b.minTimeMs);
        if (labels) found.push({ labels, times: Array.from(this.#codec.decode(chunks).times) });
      }
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
    }
    return found;
  }
}
