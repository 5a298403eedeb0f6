import type { ByteSource } from "../../base/byte-source.ts";
import { SectionReader } from "./section-reader.ts";

/** Where the sections of an index begin. */
export interface IndexToc {
  readonly symbols: number;
  readonly series: number;
  readonly labelIndices: number;
  readonly postings: number;
  readonly labelOffsets: number;
  readonly postingsOffsets: number;
  /** The table of contents itself, which ends the file. */
  readonly toc: number;
}

const TOC_BYTES = 52;

export async function readToc(index: ByteSource, signal?: AbortSignal): Promise<IndexToc> {
  const tocAt = index.sizeBytes - TOC_BYTES;
  if (tocAt < 0) new SectionReader(new Uint8Array(0), index.name, 0).fail("it is too short");
  const reader = new SectionReader(await index.read(tocAt, TOC_BYTES, signal), index.name, tocAt);
  const symbols = reader.uint64();
  const series = reader.uint64();
  const labelIndices = reader.uint64();
  const labelOffsets = reader.uint64();
  const postings = reader.uint64();
  const postingsOffsets = reader.uint64();
  reader.checksum(0, "the table of contents");
  // The order in which Prometheus, Thanos and Mimir write them, which also says where each ends. 0: there is no such section.
  const places = [symbols, series, labelIndices, postings, labelOffsets, postingsOffsets, tocAt];
  for (let i = places.length - 2; i >= 0; i--) places[i] ||= places[i + 1] as number;
  if (places.some((at, i) => at < (places[i - 1] ?? 0))) {
    reader.fail("the sections are not in the order of the format", 0);
  }
  const [symbolsAt, seriesAt, labelIndicesAt, postingsAt, labelOffsetsAt, postingsOffsetsAt] =
    places as [number, number, number, number, number, number];
  return {
    symbols: symbolsAt,
    series: seriesAt,
    labelIndices: labelIndicesAt,
    postings: postingsAt,
    labelOffsets: labelOffsetsAt,
    postingsOffsets: postingsOffsetsAt,
    toc: tocAt,
  };
}
