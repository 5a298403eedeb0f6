import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { SourceRead } from "../../storage/queryable.ts";

/** What a set holds, for statistics; blocks and the bucket's part are for whoever read them. */
export function sourceRead(source: SourceRead["source"], set: EncodedSeriesSet): SourceRead {
  let chunkBytes = 0;
  for (const lengthBytes of set.chunkByteLengths) chunkBytes += lengthBytes;
  return {
    source,
    series: set.seriesCount,
    chunks: set.chunkByteLengths.length,
    chunkBytes,
    blocks: [],
    resolutionsMs: [],
    bucketRequests: 0,
    bucketBytes: 0,
  };
}
