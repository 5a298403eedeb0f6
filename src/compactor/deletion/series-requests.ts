/** When a series deletion becomes final, and when the bucket is rid of its samples. Pure, as part of `planner.ts`. */
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import { NO_COMPACT_MARK_FILE } from "../../blocks/layout.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { Inventory } from "../inventory.ts";
import type { CompactorOptions } from "../options.ts";
import { dayCopiesOf } from "../plan/day-copies.ts";
import { isTouchedBy } from "../plan/edits.ts";
import { hasBeenThrough } from "../plan/hints.ts";
import type { Times } from "./clock-check.ts";
import { afterGaps } from "./clock-gaps.ts";

/** The requests that are final or old enough to be, and whose samples are in no block of the bucket, marked or not. */
export function erasedDeletions(
  { metas, damaged, unmeasured }: Inventory,
  deletions: readonly SeriesDeletion[],
  { deletionSettlingMs }: CompactorOptions,
  { nowMs, gaps }: Times,
): SeriesDeletion[] {
  if (unmeasured.size > 0) return [];
  return deletions.filter(
    (deletion) =>
      (deletion.isFinal || afterGaps(deletion.requestedAtMs, gaps) + deletionSettlingMs <= nowMs) &&
      damaged.every(({ range }) => range !== undefined && !isTouchedBy(range, deletion)) &&
      !metas.some((meta) => awaits(meta, deletion)),
  );
}

/**
 * The replaced blocks that hold up a final request, and are kept for no other undo than its own. Their deletion delay is short.
 * A block that expired, was marked by hand or lost samples to another request keeps the usual delay.
 */
export function blocksWithoutUndo(
  { metas, marks }: Inventory,
  deletions: readonly SeriesDeletion[],
): Set<string> {
  const final = deletions.filter(({ isFinal }) => isFinal);
  const isFinal = (id: string): boolean => final.some((one) => one.id === id);
  const blocks = metas.filter((meta) => {
    const cause = marks.get(meta.ulid)?.cause;
    if (cause?.reason !== "replaced" || cause.edits.expiry !== undefined) return false;
    return cause.edits.deletions.every(isFinal) && final.some((one) => awaits(meta, one));
  });
  return new Set(blocks.map(({ ulid }) => ulid));
}

/** No job rewrites a block with a no-compact mark, so the request never finishes. */
export function blockedBy(
  deletion: SeriesDeletion,
  { metas, marks, listed, rewritable }: Inventory,
): string | undefined {
  const block = metas.find(
    (meta) =>
      listed.get(meta.ulid)?.marks.has(NO_COMPACT_MARK_FILE) &&
      !rewritable.has(meta.ulid) &&
      !marks.has(meta.ulid) &&
      awaits(meta, deletion),
  );
  return (
    block &&
    `series deletion ${deletion.id} waits for block ${block.ulid}, which is marked no-compact`
  );
}

function awaits(block: BlockMeta, deletion: SeriesDeletion): boolean {
  return dayCopiesOf(block).some(
    (one) => isTouchedBy(one, deletion) && !hasBeenThrough(one, deletion.id),
  );
}
