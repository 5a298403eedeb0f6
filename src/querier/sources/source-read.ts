import type { Work } from "../../base/work.ts";
import { chunkBytesOf } from "../../storage/chunk-bytes.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { SourceRead } from "../../storage/queryable.ts";

/** Statistics of a series set. The blocks reader fills in the block and bucket fields. */
export function* sourceRead(source: SourceRead["source"], set: EncodedSeriesSet): Work<SourceRead> {
  return {
    source,
    series: set.seriesCount,
    chunks: set.chunkByteLengths.length,
    chunkBytes: yield* chunkBytesOf(set),
    blocks: [],
    resolutionsMs: [],
    bucketRequests: 0,
    bucketBytes: 0,
  };
}
