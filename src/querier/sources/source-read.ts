import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { SourceRead } from "../../storage/queryable.ts";

/** Statistics of a series set. The blocks reader fills in the block and bucket fields. */
export function sourceRead(source: SourceRead["source"], set: EncodedSeriesSet): SourceRead {
  let chunkBytes = 0;
  const lengths = set.chunkByteLengths;
  for (let chunk = 0; chunk < lengths.length; chunk++) chunkBytes += lengths[chunk] as number;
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
