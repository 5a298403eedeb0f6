/**
 * A merged copy is a container of lossless day copies, its members, which do not overlap. Everything that decides which block stands in
 * for which sees the members as if they were still blocks of their own, and never the container (docs/internals/compactor.md).
 */
import { type BlockMeta, RESOLUTIONS_MS } from "../tsdb/block/block-meta.ts";
import type { IndexedBlock, IndexedMember } from "./bucket-index.ts";
import { isChangedSince } from "./content.ts";
import { EDIT_HINT } from "./copy-of.ts";
import { isTombstones } from "./cuts.ts";

/** Ranks a lossless copy between its raw block and a 5 m copy. It never leaves the comparison of blocks. */
const LOSSLESS_RANK = 1;

const ULID_LENGTH = 26;

/** Any other block is its own only member. Members have the container's labels, tombstones and changes of content. */
export function membersOf(block: BlockMeta): BlockMeta[] {
  const { origin, compaction, thanos, stats } = block;
  if (origin?.members === undefined) return [block];
  const tombstones = (compaction.hints ?? []).filter((hint) =>
    isTombstones(hint.slice(EDIT_HINT.length)),
  );
  const isChanged = isChangedSince(origin, block);
  return origin.members.map(({ source, ...member }) => {
    const hints = [...(member.compaction.hints ?? []), ...tombstones];
    const content = isChanged ? block.content : member.origin?.contents?.[member.ulid];
    return {
      ...member,
      compaction: { ...member.compaction, hints },
      stats,
      ...(thanos && { thanos: { ...thanos, source } }),
      ...(content !== undefined && { content }),
    };
  });
}

/** The same for a bucket index, with lossless copies at `LOSSLESS_RANK`. A member is named `ULID/POSITION`. */
export function indexedMembersOf(block: IndexedBlock): IndexedBlock[] {
  if (block.isLossless !== true) return [block];
  const { members, ...rest } = block;
  const ranked = { ...rest, resolutionMs: LOSSLESS_RANK };
  return members?.map((one, i) => ({ ...ranked, ...one, ulid: `${block.ulid}/${i}` })) ?? [ranked];
}

/** The ULID of the block that holds a member of a bucket index, and the member's position. */
export function placeOf(name: string): { readonly ulid: string; readonly position: number } {
  const isMember = name[ULID_LENGTH] === "/";
  return isMember
    ? { ulid: name.slice(0, ULID_LENGTH), position: Number(name.slice(ULID_LENGTH + 1)) }
    : { ulid: name, position: 0 };
}

/** Undoes `indexedMembersOf`, and keeps the lineage that `compared` has gained since. */
export function withMembers(
  blocks: readonly IndexedBlock[],
  compared: readonly IndexedBlock[],
): IndexedBlock[] {
  const byBlock = Map.groupBy(compared, ({ ulid }) => placeOf(ulid).ulid);
  return blocks.map((block) => {
    const own = byBlock.get(block.ulid) as [IndexedBlock, ...IndexedBlock[]];
    if (block.members !== undefined) return { ...block, members: own.map(indexedMember) };
    return block.isLossless ? { ...own[0], resolutionMs: RESOLUTIONS_MS.fiveMinutes } : own[0];
  });
}

function indexedMember(member: IndexedMember): IndexedMember {
  const { minTimeMs, maxTimeMs, compactionLevel, copyOf, unrelated, lacks, keepsDeleted } = member;
  return {
    minTimeMs,
    maxTimeMs,
    compactionLevel,
    ...(copyOf && { copyOf }),
    ...(unrelated && { unrelated }),
    ...(lacks && { lacks }),
    ...(keepsDeleted && { keepsDeleted }),
  };
}
