/** How many series a scan of a block reads at a time. */
import type { BlockHeader } from "./block-header.ts";
import type { BlockMeta } from "./block-meta.ts";
import { isLossless } from "./lossless.ts";
import type { SeriesEntries } from "./series-entries.ts";

/** So that a batch of a long block takes no more memory than one of a short block: some megabytes. */
const CHUNKS_PER_BATCH = 16_384;
/** A chunk of native histograms can be a hundred times the size of one of floats. */
export const BYTES_PER_BATCH = 8 * 1024 * 1024;

/** A packed chunk grows by its shared times, which are smaller than the largest chunk. A batch gains at most 32 MiB that way. */
export function chunksPerBatch(meta: BlockMeta): number {
  const timesBytesMax = isLossless(meta) ? (meta.thanos?.indexStats?.chunkMaxBytes ?? 0) : 0;
  return Math.min(CHUNKS_PER_BATCH, (4 * BYTES_PER_BATCH) / timesBytesMax);
}

/** How many of the first series have about so many bytes of chunks; at least one. A chunk is taken to end where the next begins. */
export function seriesWithin(
  { refs, chunkOffsets, chunkRefs }: SeriesEntries,
  bytesMax: number,
): number {
  let bytes = 0;
  for (let chunk = 1; chunk < chunkRefs.length; chunk++) {
    const distance = (chunkRefs[chunk] as number) - (chunkRefs[chunk - 1] as number);
    // The next chunk may be in another segment, or behind deleted series.
    bytes += Math.max(0, Math.min(distance, bytesMax / 16));
    if (bytes > bytesMax) return chunkOffsets.findIndex((offset) => offset >= chunk);
  }
  return refs.length;
}

/** The same for the texts of their labels, each counted once. */
export function seriesWithinTexts(
  { refs, labels, labelOffsets }: SeriesEntries,
  header: BlockHeader,
  bytesMax: number,
): number {
  const seen = new Set<number>();
  let [series, bytes] = [0, 0];
  for (let at = 0; series < refs.length && bytes < bytesMax; series++) {
    for (const end = 2 * (labelOffsets[series + 1] as number); at < end; at++) {
      const symbol = labels[at] as number;
      if (seen.has(symbol)) continue;
      seen.add(symbol);
      bytes += header.textBytes(symbol);
    }
  }
  return series;
}
