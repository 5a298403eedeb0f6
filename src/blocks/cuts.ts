/**
 * What deletions, series retention and tombstones have taken from a block and from its ancestors (docs/formats/replacements.md).
 * A cut is "ID ULID": an edit, and the block that it took samples from. The ULID matters because that block can be restored,
 * and a retention rule can be withdrawn and set again under the same ID.
 */
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { copyOf, EDIT_HINT } from "./copy-of.ts";

export type History = Pick<BlockMeta, "ulid" | "compaction" | "origin">;

/** A record of this length may have lost some cuts. */
export const CUTS_MAX = 1000;

/** Tombstones count as an edit, so downsampled copies made without them are made again. `id` is empty for none. */
export function withTombstonesHint<Block extends History>(block: Block, id: string): Block {
  if (id === "") return block;
  const hints = [...(block.compaction.hints ?? []), EDIT_HINT + id];
  return { ...block, compaction: { ...block.compaction, hints } };
}

/** Only hints tell of a block's present tombstones, and of the last edits of a block without a record. */
export function cutsOf(block: History): string[] {
  const hinted = hintedEdits(block).filter((id) => block.origin === undefined || isTombstones(id));
  return [...hinted.map((id) => `${id} ${block.ulid}`), ...(block.origin?.cuts ?? [])];
}

/** IDs of the deletions and expiries that may have taken samples from the block which the copy still has. */
export function editsSince(copy: History, block: History): string[] {
  return idsSince(copy, block).filter((id) => !isTombstones(id));
}

export function hasHadTombstones(block: History): boolean {
  return cutsOf(block).some(isTombstones);
}

/** The copy is of an earlier state of the block, and may have samples that tombstones have deleted since. */
export function keepsTombstoned(copy: History, block: History): boolean {
  if (!idsSince(copy, block).some(isTombstones)) return false;
  const raw = copyOf(copy);
  if (raw === undefined) {
    return !new Set(copy.compaction.sources).isDisjointFrom(new Set(block.compaction.sources));
  }
  return raw === (copyOf(block) ?? block.ulid) || block.origin?.ancestors.includes(raw) === true;
}

function idsSince(copy: History, block: History): string[] {
  const cuts = cutsOf(block);
  if (cuts.length === 0) return [];
  const shared = new Set(cutsOf(copy));
  // Nothing is merged into a copy, so what was cut from it or from its raw block cannot have come back.
  const line = [copy.ulid, ...(copy.origin?.ancestors ?? [])];
  const own = new Set(line.slice(0, line.indexOf(copyOf(copy) ?? "") + 1 || undefined));
  const through = new Set(hintedEdits(copy));
  for (const [id = "", ulid = ""] of shared.values().map((cut) => cut.split(" "))) {
    if (own.has(ulid)) through.add(id);
  }
  const ids = cuts.filter((cut) => !shared.has(cut)).map((cut) => cut.split(" ")[0] ?? "");
  return [...new Set(ids).difference(through)];
}

function hintedEdits({ compaction: { hints = [] } }: History): string[] {
  return hints.flatMap((hint) => (hint.startsWith(EDIT_HINT) ? hint.slice(EDIT_HINT.length) : []));
}

export function isTombstones(id: string): boolean {
  return id.startsWith("tombstones-");
}
