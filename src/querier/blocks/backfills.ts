import { isCompacted } from "../../blocks/block-source.ts";
import type { IndexedBlock } from "../../blocks/bucket-index.ts";
import { type ChosenRange, groupOf } from "../../blocks/choose-blocks.ts";

/**
 * A raw block that arrives after the raw data of its time has expired holds other samples than the downsampled blocks there, so
 * neither can stand in for the other. Splits the blocks of a range into such backfills, with their copies, and the rest.
 */
export function separateBackfills(
  blocks: readonly IndexedBlock[],
  range: ChosenRange,
): IndexedBlock[][] {
  const halfOpen = { ...range, maxTimeMs: range.maxTimeMs + 1 };
  const inRange = blocks.filter((block) => overlap(block, halfOpen));
  const raw = inRange.filter(({ resolutionMs }) => resolutionMs === 0);
  const rawUlids = new Set<string | undefined>(raw.map(({ ulid }) => ulid));
  const backfills = new Set<string | undefined>();
  for (const copy of inRange) {
    if (copy.resolutionMs === 0 || rawUlids.has(copy.copyOf)) continue;
    const beside = raw.filter((block) => overlap(block, copy) && groupOf(block) === groupOf(copy));
    if (beside.some((block) => maySupply(block, copy))) continue;
    for (const { ulid } of beside) backfills.add(ulid);
  }
  const isBackfill = ({ ulid, copyOf }: IndexedBlock): boolean =>
    backfills.has(ulid) || backfills.has(copyOf);
  return [inRange.filter((block) => !isBackfill(block)), inRange.filter(isBackfill)];
}

/** Whether `raw` may hold the samples that `copy` was made from. The bucket index does not list sources. */
function maySupply(raw: IndexedBlock, copy: IndexedBlock): boolean {
  if (raw.uploadedAtMs <= copy.uploadedAtMs) return true;
  const covers =
    raw.minTimeMs <= copy.minTimeMs &&
    raw.maxTimeMs >= copy.maxTimeMs &&
    raw.compactionLevel >= copy.compactionLevel;
  // Where the copy names a source that is gone, only a merge or a rewrite of that source can.
  return covers && (copy.copyOf === undefined || isCompacted(raw.source));
}

function overlap(a: ChosenRange, b: ChosenRange): boolean {
  return a.minTimeMs < b.maxTimeMs && b.minTimeMs < a.maxTimeMs;
}
