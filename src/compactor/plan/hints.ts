/** What a block says in `compaction.hints` of what was left out of it: an id for each edit. */
import { isChangedSince } from "../../blocks/content.ts";
import { EDIT_HINT as HINT } from "../../blocks/copy-of.ts";
import { isUlid } from "../../blocks/layout.ts";
import { withoutOwnLabels } from "../../blocks/own-labels.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";

export const EXPIRY_PREFIX = "expired-";

export function hasBeenThrough({ compaction }: BlockMeta, id: string): boolean {
  return compaction.hints?.includes(HINT + id) ?? false;
}

/** The other block was made when this one had been through all that it has been through now. */
export function isAsEdited(other: BlockMeta, { compaction }: BlockMeta): boolean {
  const ours = (compaction.hints ?? []).filter((hint) => hint.startsWith(HINT));
  return ours.every((hint) => other.compaction.hints?.includes(hint));
}

/** `compaction.hints` of a block made of these. What others have noted of a block holds for it alone. */
export function hintsAfter(blocks: readonly BlockMeta[], ids: readonly string[]): string[] {
  const hints = blocks.length === 1 ? (blocks[0]?.compaction.hints ?? []) : [];
  const foreign = hints.filter((hint) => !hint.startsWith(HINT));
  return [...foreign, ...ids.map((id) => HINT + id)].sort();
}

/** Retention took series out of the block that it did not take out of the other. */
export function hasOwnExpiry({ compaction }: BlockMeta, other: BlockMeta): boolean {
  return (compaction.hints ?? []).some(
    (hint) => hint.startsWith(HINT + EXPIRY_PREFIX) && !other.compaction.hints?.includes(hint),
  );
}

/** Ids of the series deletions that the block has been through and the other has not. */
export function ownDeletions({ compaction }: BlockMeta, other: BlockMeta): string[] {
  return (compaction.hints ?? [])
    .filter((hint) => hint.startsWith(HINT) && !other.compaction.hints?.includes(hint))
    .map((hint) => hint.slice(HINT.length))
    .filter(isUlid);
}

/**
 * Edits are done again unless their selectors saw the series that the block has now. Its external labels or files may have changed
 * since, and earlier releases matched without external labels.
 */
export function withoutBlindEdits(block: BlockMeta): BlockMeta {
  const { origin, thanos, compaction } = block;
  const hasLabels = Object.keys(withoutOwnLabels(thanos?.labels ?? {})).length > 0;
  const isBlind = origin === undefined ? hasLabels : isChangedSince(origin, block);
  if (!isBlind || compaction.hints === undefined) return block;
  const hints = compaction.hints.filter(
    (hint) => !hint.startsWith(HINT) || hint.startsWith(`${HINT}tombstones-`),
  );
  return { ...block, compaction: { ...compaction, hints } };
}
