/** Where a query reads a lossless copy in place of a raw block, and how chosen members become reads of their merged copy. */
import type { IndexedBlock } from "./bucket-index.ts";
import { type ChosenBlock, groupOf } from "./choose-blocks.ts";
import { isUncutCopy } from "./lineage.ts";
import { placeOf } from "./merged-copies.ts";

type Chosen = ChosenBlock<IndexedBlock>;

/** A copy stands in only for the block that it was made from, and only while neither has lost samples since. */
export function withLosslessCopies(
  chosen: readonly Chosen[],
  blocks: readonly IndexedBlock[],
): Chosen[] {
  const copies = Map.groupBy(
    blocks.filter(({ isLossless, tombstones }) => isLossless && tombstones === undefined),
    ({ copyOf }) => copyOf,
  );
  return chosen.map((one) => {
    const fine = one.block;
    if (fine.tombstones !== undefined) return one;
    // A block can come back under its ULID with other external labels.
    const copy = copies
      .get(fine.ulid)
      ?.find((coarse) => isUncutCopy({ fine, coarse }) && groupOf(coarse) === groupOf(fine));
    return copy === undefined ? one : { ...one, block: copy };
  });
}

/** A copy that may be corrupt is read only if nothing else has its samples. */
export function withoutSuspects(blocks: readonly IndexedBlock[]): readonly IndexedBlock[] {
  if (blocks.every(({ isSuspect }) => isSuspect !== true)) return blocks;
  const sound = blocks.filter(
    (one) => (one.resolutionMs === 0 || one.isLossless) && !one.isSuspect,
  );
  const raw = new Set(sound.map(({ ulid, copyOf = ulid }) => copyOf));
  return blocks.filter(({ isSuspect, copyOf = "" }) => !(isSuspect && raw.has(copyOf)));
}

/** Lossless copies get a resolution of 0. Chosen members with no other member between them become one read. */
export function asStored(chosen: readonly Chosen[], stored: readonly IndexedBlock[]): Chosen[] {
  const copies = new Map(stored.flatMap((one) => (one.isLossless ? [[one.ulid, one]] : [])));
  const byBlock = Map.groupBy(chosen, ({ block }) => placeOf(block.ulid).ulid);
  return [...byBlock].flatMap(([ulid, parts]) => {
    const copy = copies.get(ulid);
    if (copy === undefined) return parts;
    const block = { ...copy, resolutionMs: 0 };
    const joined: Chosen[] = [];
    for (const part of parts.sort((left, right) => left.minTimeMs - right.minTimeMs)) {
      const last = joined.at(-1);
      const isApart =
        last === undefined ||
        (copy.members ?? [copy]).some(
          (one) =>
            Math.max(one.minTimeMs, last.maxTimeMs + 1) < Math.min(one.maxTimeMs, part.minTimeMs),
        );
      const { minTimeMs, maxTimeMs: untilMs } = isApart ? part : (joined.pop() as Chosen);
      const maxTimeMs = Math.max(untilMs, part.maxTimeMs);
      const isCut = minTimeMs > block.minTimeMs || maxTimeMs < block.maxTimeMs - 1;
      joined.push({ block, minTimeMs, maxTimeMs, isCut });
    }
    return joined;
  });
}
