/** Tells ingesters which of their uploaded blocks a select reads from the bucket, so that they skip their own copies. */
import type { IndexedBlock } from "../../../blocks/bucket-index.ts";
import type { SelectRequest } from "../../../storage/queryable.ts";
import type { BlocksScope } from "./blocks-reader.ts";

/** Limits the size of a request. Ingesters return the blocks that it does not name, which is only slower. */
const LISTED_BLOCKS_MAX = 4096;

/** The request itself, if there is no such block. */
export function withListedBlocks(
  request: SelectRequest,
  { plan, range }: BlocksScope,
): SelectRequest {
  // A damaged block may be the successor of any of them.
  if (plan.damaged.length > 0) return request;
  const exact = plan.blocks.filter(({ block }) => block.resolutionMs === 0);
  const isCovered = ({ ulid, minTimeMs, maxTimeMs }: IndexedBlock): boolean => {
    const fromMs = Math.max(minTimeMs, range.minTimeMs);
    const toMs = Math.min(maxTimeMs - 1, range.maxTimeMs);
    return (
      !plan.leaving.has(ulid) &&
      exact.some((one) => one.minTimeMs <= fromMs && one.maxTimeMs >= toMs)
    );
  };
  const listed = plan.shipped.slice(-LISTED_BLOCKS_MAX).filter(isCovered);
  if (listed.length === 0) return request;
  const listedBlocks = { ulids: listed.map(({ ulid }) => ulid), maxTimeMs: range.maxTimeMs };
  return {
    ...request,
    hints: { resolutionMaxMs: 0, aggregates: [], ...request.hints, listedBlocks },
  };
}
