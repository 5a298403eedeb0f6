/**
 * Tells whether a downsampled block ("copy") may still have samples that were since removed from a finer block. Such a copy has to be
 * made again, or a long query would show deleted samples (docs/internals/formats/replacements.md).
 *
 * Samples are removed by an *edit*: a series deletion, series retention, or a version of a block's tombstones file. A *cut* is the
 * text "ID ULID": an edit, and the block that it removed samples from. The ULID matters because that block can be restored, and a
 * retention rule can be withdrawn and set again under the same ID.
 *
 * Invariant: a block records the cuts of all its ancestors. So a cut that a block has and its copy lacks came after the copy was made.
 *
 * Example: C is the copy of raw block A. Deletion D rewrites A into B, which records "D A". C lacks that cut, so `editsSince(C, B)` is
 * [D]. The new copy of B inherits "D A", and nothing is left.
 */
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { copyOf, EDIT_HINT } from "./copy-of.ts";

export type History = Pick<BlockMeta, "ulid" | "compaction" | "origin">;

/** The most cuts that a block records of tombstones, and the most of other edits. */
const CUTS_MAX = 1000;

/** Tombstones count as an edit, so downsampled copies made without them are made again. `id` is empty for none. */
export function withTombstonesHint<Block extends History>(block: Block, id: string): Block {
  if (id === "") return block;
  const hints = [...(block.compaction.hints ?? []), EDIT_HINT + id];
  return { ...block, compaction: { ...block.compaction, hints } };
}

/** Only hints tell of a block's present tombstones, and of the last edits of a block without a record. */
export function cutsOf(block: History): string[] {
  const { ulid, origin } = block;
  const hinted = hintedEdits(block).filter((id) => origin === undefined || isTombstones(id));
  const recorded = origin === undefined ? [] : (origin.cuts ?? [`${unknownBefore(ulid)} ${ulid}`]);
  return [...hinted.map((id) => `${id} ${ulid}`), ...recorded];
}

/** Stands for whatever a block had lost when it was made. Like any edit that is not in force, it has older copies compared. */
function unknownBefore(ulid: string): string {
  return `before-${ulid}`;
}

/** Too many edits become one for each input of the job. Later copies share those, so only older ones have to be compared. */
export function limitCuts(cuts: readonly string[], inputs: readonly string[]): string[] {
  const unique = [...new Set(cuts)];
  const edits = unique.filter((cut) => !isTombstones(cut));
  return [
    ...unique.filter(isTombstones).slice(0, CUTS_MAX),
    ...(edits.length <= CUTS_MAX ? edits : inputs.map((ulid) => `many-${ulid} ${ulid}`)),
  ];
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
    const { sources } = copy.compaction;
    return (
      sources.length === 0 || !new Set(sources).isDisjointFrom(new Set(block.compaction.sources))
    );
  }
  return raw === (copyOf(block) ?? block.ulid) || block.origin?.ancestors.includes(raw) === true;
}

/** The same for tombstones of the block's ancestors alone, without its own file. */
export function keepsTombstonedOfAncestors(copy: History, block: History): boolean {
  const hints = (block.compaction.hints ?? []).filter(
    (hint) => !isTombstones(hint.slice(EDIT_HINT.length)),
  );
  return keepsTombstoned(copy, { ...block, compaction: { ...block.compaction, hints } });
}

/** IDs of the edits, tombstones included, that the block has been through and the copy has not. */
function idsSince(copy: History, block: History): string[] {
  const cuts = cutsOf(block);
  if (cuts.length === 0) return [];
  const shared = new Set(cutsOf(copy));
  // Nothing is merged into a copy, so what was cut from it or from its raw block cannot have come back.
  const line = [copy.ulid, ...(copy.origin?.ancestors ?? [])];
  const own = new Set(line.slice(0, line.indexOf(copyOf(copy) ?? "") + 1 || undefined));
  const through = new Set([
    ...hintedEdits(copy),
    ...[...own, copyOf(copy) ?? ""].map(unknownBefore),
  ]);
  for (const [id = "", ulid = ""] of shared.values().map((cut) => cut.split(" "))) {
    if (own.has(ulid)) through.add(id);
  }
  // What a raw block records, and the file that a block has now, are the latest whatever their times.
  const recorded = copyOf(block) === undefined ? [] : (block.origin?.cuts ?? []);
  for (const cut of recorded.filter(isTombstones)) {
    if (shared.values().some((other) => isLaterVersion(other, cut))) through.add(idOf(cut));
  }
  const ids = cuts.filter((cut) => !shared.has(cut)).map(idOf);
  return [...new Set(ids).difference(through)];
}

function idOf(cut: string): string {
  return cut.split(" ")[0] ?? "";
}

/**
 * Whether `cut` is a newer version of the same tombstones file than `other`. An ID has the file's modification time in the bucket, so
 * both times come from one clock. Example: a copy with "tombstones-2000-… A" was made after the file changed at time 2000, so it also
 * lacks the samples of "tombstones-1000-… A". For "tombstones-1000-… B" that says nothing, because B has another file.
 */
function isLaterVersion(cut: string, other: string): boolean {
  const modifiedMs = (one: string): number => Number(one.split("-")[1]);
  const isSameFile = isTombstones(cut) && cut.split(" ")[1] === other.split(" ")[1];
  return isSameFile && modifiedMs(cut) > modifiedMs(other);
}

function hintedEdits({ compaction: { hints = [] } }: History): string[] {
  return hints.flatMap((hint) => (hint.startsWith(EDIT_HINT) ? hint.slice(EDIT_HINT.length) : []));
}

export function isTombstones(id: string): boolean {
  return id.startsWith("tombstones-");
}
