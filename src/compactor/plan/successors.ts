/** The coarser copies of blocks: raw samples are downsampled to 5 minutes, those to an hour. */
import { copyOf } from "../../blocks/copy-of.ts";
import { type BlockMeta, RESOLUTIONS_MS } from "../../tsdb/block/block-meta.ts";
import { isAsEdited } from "./hints.ts";
import { candidates, includesAll, indexBySource } from "./sources.ts";
import { externalLabels, resolutionOf, shardOf } from "./stream.ts";

/** The resolution that is made of blocks of this one. */
const NEXT_RESOLUTION_MS: ReadonlyMap<number, number> = new Map([
  [RESOLUTIONS_MS.raw, RESOLUTIONS_MS.fiveMinutes],
  [RESOLUTIONS_MS.fiveMinutes, RESOLUTIONS_MS.hour],
]);

/** Undefined: there is none. */
export function nextResolutionOf(block: BlockMeta): number | undefined {
  return NEXT_RESOLUTION_MS.get(resolutionOf(block));
}

/** Finds whether a block's samples are there at coarser resolutions too, without what was taken out of the block. */
export class Successors {
  /** By group, and then by each source. */
  readonly #groups = new Map<string, Map<string, BlockMeta[]>>();

  constructor(blocks: readonly BlockMeta[]) {
    const coarse = blocks.filter((block) => resolutionOf(block) > 0);
    const groups = Map.groupBy(coarse, (block) => successorKey(block, resolutionOf(block)));
    for (const [key, members] of groups) this.#groups.set(key, indexBySource(members));
  }

  /**
   * All coarser copies that are to be kept are there, or can be made of one that is. `isOver`: blocks of this resolution, of the same time as
   * the block, are not kept any more.
   */
  areMade(block: BlockMeta, isOver: (resolutionMs: number) => boolean): boolean {
    let resolutionMs = nextResolutionOf(block);
    while (resolutionMs !== undefined) {
      if (this.#of(block, resolutionMs).some((other) => isUpToDate(other, block))) return true;
      if (!isOver(resolutionMs)) return false;
      resolutionMs = NEXT_RESOLUTION_MS.get(resolutionMs);
    }
    return true;
  }

  /** Those that were made of this block, or of one with the same samples. Without what the block has lost since, they are made again. */
  madeOf(block: BlockMeta): BlockMeta[] {
    const resolutionMs = nextResolutionOf(block);
    if (resolutionMs === undefined) return [];
    return this.#of(block, resolutionMs).filter((other) => includesAll(block, other));
  }

  #of(block: BlockMeta, resolutionMs: number): BlockMeta[] {
    const bySource = this.#groups.get(successorKey(block, resolutionMs));
    if (bySource === undefined) return [];
    return candidates(block, bySource).filter((other) => includesAll(other, block));
  }
}

/**
 * A copy that does not name its raw block may lack chunks that its writer could not decode, so it is made again, and does not let
 * its source expire.
 */
function isUpToDate(copy: BlockMeta, block: BlockMeta): boolean {
  // It has more sources, so it would supersede any new copy of this block.
  if (!includesAll(block, copy)) return true;
  const raw = resolutionOf(block) === 0 ? block.ulid : copyOf(block);
  return isAsEdited(copy, block) && (raw === undefined || copyOf(copy) === raw);
}

function successorKey(block: BlockMeta, resolutionMs: number): string {
  const shard = shardOf(block);
  return JSON.stringify([resolutionMs, externalLabels(block), shard?.index, shard?.count]);
}
