/**
 * Which blocks have become too old. A tenant has one period for everything, others for some series, and others for each resolution:
 *
 *   - a block goes when all of its series have expired; before that it is rewritten without those that have (expiry.ts);
 *   - a resolution's period takes the blocks of that resolution only, and not before
 *     the coarser resolutions that are kept for longer exist, or can be made of what stays.
 */

import { formatDuration } from "../../base/duration.ts";
import { inclusive, overlaps } from "../../base/time-range.ts";
import { hasHadTombstones, keepsTombstoned } from "../../blocks/cuts.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { DeletionPolicy } from "./edits.ts";
import { isPast, longestPeriod, type Retention } from "./expiry.ts";
import { resolutionOf, seriesKey } from "./stream.ts";
import { Successors } from "./successors.ts";

export interface ExpiredBlock {
  readonly ulid: string;
  readonly block: BlockMeta;
  /** When its period ended. */
  readonly atMs: number;
  readonly evidence: string;
  /** The ULID of the block in whose favour it goes. */
  readonly copy?: string;
}

/** `unsound`: ULIDs of blocks that do not count as a copy. `marked`: of those that have a retention mark. */
export function expiredBlocks(
  blocks: readonly BlockMeta[],
  unsound: Pick<ReadonlySet<string>, "has">,
  policy: DeletionPolicy,
  nowMs: number,
  marked?: Pick<ReadonlySet<string>, "has">,
): ExpiredBlock[] {
  const { retention } = policy;
  const sound = blocks.filter(({ ulid }) => !unsound.has(ulid));
  const successors = new Successors(sound, policy, nowMs);
  const found = blocks.flatMap((block) => {
    const { ulid, maxTimeMs } = block;
    const expired = (periodMs: number, more: string): ExpiredBlock[] => {
      const end = new Date(maxTimeMs).toJSON();
      const evidence = `it ends at ${end}, and the retention period is ${formatDuration(periodMs)}${more}`;
      return [{ ulid, block, atMs: maxTimeMs + periodMs, evidence }];
    };
    const periodMs = longestPeriod(retention);
    if (isPast(maxTimeMs, periodMs, nowMs)) return expired(periodMs, "");
    const isOver = isResolutionOver(block, retention, nowMs);
    if (!isOver(resolutionOf(block))) return [];
    // With downsampling off, only a period that somebody has set asks for a coarser copy.
    const isUnwanted = (resolutionMs: number): boolean =>
      isOver(resolutionMs) ||
      !(retention.isDownsampled || retention.byResolution.get(resolutionMs));
    const proof =
      successors.proofFor(block, isUnwanted, marked?.has(ulid)) ?? successors.rawFor(block);
    if (proof === undefined) return [];
    const copy =
      proof === "unneeded"
        ? "no coarser copy is retained"
        : `its ${resolutionOf(proof) === 0 ? "raw block" : "copy"} is ${proof.ulid}`;
    const ownMs = retention.byResolution.get(resolutionOf(block)) ?? 0;
    const all = expired(ownMs, ` for its resolution; ${copy}`);
    return proof === "unneeded" ? all : all.map((one) => ({ ...one, copy: proof.ulid }));
  });
  // A block waits for a restored ancestor to be merged with it. Apart, each would get copies of its own.
  const gone = new Set(found.map(({ ulid }) => ulid));
  const staying = new Map(
    sound.filter(({ ulid }) => !gone.has(ulid)).map((block) => [block.ulid, resolutionOf(block)]),
  );
  const left = blocks.filter(({ ulid }) => !gone.has(ulid));
  return found.filter(
    ({ block }) =>
      !block.origin?.ancestors.some((one) => staying.get(one) === resolutionOf(block)) &&
      !isLastToKnow(block, left),
  );
}

/** Without the block, queries would read samples that its tombstones deleted from an older copy, and not know it. */
function isLastToKnow(block: BlockMeta, left: readonly BlockMeta[]): boolean {
  if (!hasHadTombstones(block)) return false;
  const others = left.filter(
    (other) =>
      overlaps(inclusive(other), inclusive(block)) && seriesKey(other) === seriesKey(block),
  );
  const knows = (one: BlockMeta, copy: BlockMeta): boolean =>
    resolutionOf(copy) >= Math.max(1, resolutionOf(one)) && keepsTombstoned(copy, one);
  return others.some((copy) => knows(block, copy) && !others.some((other) => knows(other, copy)));
}

/** Tells whether blocks of a resolution, of the same time as the block, have had their time. */
export function isResolutionOver(
  { maxTimeMs }: Pick<BlockMeta, "maxTimeMs">,
  { byResolution }: Retention,
  nowMs: number,
): (resolutionMs: number) => boolean {
  return (resolutionMs) => isPast(maxTimeMs, byResolution.get(resolutionMs) ?? 0, nowMs);
}
