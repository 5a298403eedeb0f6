/**
 * Blocks of different resolutions that cover the same time usually hold the same samples, so a query reads only one of them. A
 * backfill does not. Only `compaction.sources` tells the two cases apart, and it is too long for the bucket index: the index records
 * the outcome of the comparison instead.
 */
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { IndexedBlock } from "./bucket-index.ts";
import { groupOf } from "./choose-blocks.ts";

/** Each comparison makes one request at a time. */
const COMPARISONS_MAX = 32;
/** Thanos' rewrite tool replaces a block's sources by its own ULID. */
const REWRITTEN_BY_THANOS = "bucket.rewrite";

interface Pair {
  readonly fine: IndexedBlock;
  readonly coarse: IndexedBlock;
}

/** Fills in `unrelated`. Pairs of which neither block is in `added` keep their earlier outcome. */
export async function withLineage(
  blocks: readonly IndexedBlock[],
  added: ReadonlySet<string>,
  sourcesOf: (ulid: string) => Promise<readonly string[]>,
): Promise<IndexedBlock[]> {
  const areUnrelated = async ({ fine, coarse }: Pair): Promise<boolean> => {
    if (coarse.unrelated !== undefined && !added.has(fine.ulid)) {
      return coarse.unrelated.includes(fine.ulid);
    }
    if (fine.source === REWRITTEN_BY_THANOS || coarse.source === REWRITTEN_BY_THANOS) return false;
    const ofFine = new Set(await sourcesOf(fine.ulid));
    const ofCoarse = new Set(await sourcesOf(coarse.ulid));
    return ofFine.size > 0 && ofCoarse.size > 0 && ofFine.isDisjointFrom(ofCoarse);
  };
  const pairs = overlappingPairs(blocks).filter(
    ({ fine, coarse }) => coarse.copyOf !== (fine.copyOf ?? fine.ulid),
  );
  const outcomes = await mapConcurrently(pairs, COMPARISONS_MAX, areUnrelated);
  const lists = new Map(pairs.map(({ coarse }) => [coarse, [] as string[]]));
  for (const [at, { fine, coarse }] of pairs.entries()) {
    if (outcomes[at]) lists.get(coarse)?.push(fine.ulid);
  }
  return blocks.map((block) => {
    const unrelated = lists.get(block);
    return unrelated === undefined ? block : { ...block, unrelated };
  });
}

/** Splits blocks into sets within which one resolution can stand in for another. */
export function byLineage(blocks: readonly IndexedBlock[]): (readonly IndexedBlock[])[] {
  if (blocks.every(({ unrelated = [] }) => unrelated.length === 0)) return [blocks];
  const parents = new Map<IndexedBlock, IndexedBlock>();
  const rootOf = (block: IndexedBlock): IndexedBlock => {
    let root = block;
    for (let up = parents.get(root); up !== undefined; up = parents.get(root)) root = up;
    return root;
  };
  for (const { fine, coarse } of overlappingPairs(blocks)) {
    if (coarse.unrelated?.includes(fine.ulid) || rootOf(fine) === rootOf(coarse)) continue;
    parents.set(rootOf(fine), rootOf(coarse));
  }
  return [...Map.groupBy(blocks, rootOf).values()];
}

/** Of the same group and different resolutions. */
function overlappingPairs(blocks: readonly IndexedBlock[]): Pair[] {
  const pairs: Pair[] = [];
  for (const group of Map.groupBy(blocks, groupOf).values()) {
    let open: IndexedBlock[] = [];
    for (const block of group.sort((a, b) => a.minTimeMs - b.minTimeMs)) {
      open = open.filter(({ maxTimeMs }) => maxTimeMs > block.minTimeMs);
      for (const other of open) {
        if (other.resolutionMs < block.resolutionMs) pairs.push({ fine: other, coarse: block });
        if (other.resolutionMs > block.resolutionMs) pairs.push({ fine: block, coarse: other });
      }
      open.push(block);
    }
  }
  return pairs;
}
