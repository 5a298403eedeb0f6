import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { HeadChunkFiles } from "../head-chunks/head-chunk-files.ts";
import { chunksOfRefs } from "./select-chunks.ts";

const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

/** Inclusive on both ends. */
interface TimeRange {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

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
