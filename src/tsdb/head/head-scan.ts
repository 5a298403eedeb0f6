import type { TimeRange } from "../../base/time-range.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { seriesIdOf } from "../block/block-digest.ts";
import { chunksOf } from "../block/series-chunks.ts";
import type { HeadChunkFiles } from "../head-chunks/head-chunk-files.ts";
import { chunksOfRefs } from "./select-chunks.ts";

const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

/** Reads a head by refs, a few series at a time. Get a new one after every await: a rebuild renumbers the series. */
export class HeadScan {
  /** The same object for as long as refs keep their meaning. */
  readonly reader: HeadReader;
  readonly refEnd: number;
  readonly #files: HeadChunkFiles;

  constructor(reader: HeadReader, refEnd: number, files: HeadChunkFiles) {
    this.reader = reader;
    this.refEnd = refEnd;
    this.#files = files;
  }

  select(refs: Uint32Array, { minTimeMs, maxTimeMs }: TimeRange): Promise<EncodedSeriesSet> {
    return chunksOfRefs(this.reader, this.#files, refs, {
      minTimeMs,
      maxTimeMs,
      limits: NO_LIMITS,
    });
  }

  /** For SeriesIds of four words each: the chunks, narrowed to the span. */
  async chunksOfIds(ids: Uint32Array, span: TimeRange): Promise<EncodedChunk[][]> {
    const refOf = this.reader.refsOfIds(ids);
    const found = Array.from(refOf, (): EncodedChunk[] => []);
    const refs = new Uint32Array(refOf.filter((ref) => ref >= 0));
    const set = await this.select(refs, span);
    // The set has the order of the refs, less those without a chunk in the span.
    const isWhole = set.seriesCount === refs.length;
    let series = -1;
    for (let i = 0; i < set.seriesCount; i++) {
      const id = isWhole ? undefined : seriesIdOf(set, i);
      for (series++; series < refOf.length; series++) {
        const isIt =
          id === undefined || (ids[4 * series] === id[0] && ids[4 * series + 1] === id[1]);
        if (isIt && (refOf[series] as number) >= 0) break;
      }
      chunksOf(set, i, span, found[series]);
    }
    return found;
  }

  /** The time ranges of all chunks of `count` refs from `fromRef` on. Reads no file. */
  chunkRanges(fromRef: number, count: number): TimeRange[] {
    const refs = Uint32Array.from({ length: count }, (_, i) => fromRef + i);
    const request = { minTimeMs: -Infinity, maxTimeMs: Infinity, labelsWanted: [], ...NO_LIMITS };
    const found = this.reader.collect(refs, request);
    if (typeof found === "string") return [];
    return Array.from(found.chunkMinTimesMs, (minTimeMs, chunk) => ({
      minTimeMs,
      maxTimeMs: found.chunkMaxTimesMs[chunk] as number,
    }));
  }
}
