/** The coarser copies of blocks: a raw block gets a lossless copy, stored at 5 minutes, and that one of an hour. */

import { pushAll } from "../../base/arrays.ts";
import { isChangedSince, isOfOtherContent } from "../../blocks/content.ts";
import { copyOf, mayBeCut } from "../../blocks/copy-of.ts";
import { editsSince } from "../../blocks/cuts.ts";
import { type BlockMeta, RESOLUTIONS_MS } from "../../tsdb/block/block-meta.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import type { DeletionPolicy } from "./edits.ts";
import { isExpiryInForce, isPast } from "./expiry.ts";
import { hasBeenThrough, hasOwnExpiry, isAsEdited, ownDeletions } from "./hints.ts";
import { resolutionOf, seriesKey } from "./stream.ts";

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
  /** By group, and then by the start of the block. */
  readonly #groups = new Map<string, Map<number, BlockMeta[]>>();
  readonly #isExpiryInForce: (copy: BlockMeta) => boolean;
  readonly #pendingDeletions: ReadonlySet<string>;
  readonly #isDamaged: (ulid: string) => boolean;
  readonly #wantsLossless: boolean;
  /** Raw blocks whose period is not over. */
  readonly #staying: readonly BlockMeta[];
  /** The same, by their own ULID and those of their ancestors. */
  #byVersion: Map<string, { readonly raw: BlockMeta }[]> | undefined;

  /** A damaged copy can be replaced, but stands in for no block. */
  constructor(
    blocks: readonly BlockMeta[],
    { retention, deletions }: DeletionPolicy,
    nowMs: number,
    isDamaged: (ulid: string) => boolean = () => false,
  ) {
    this.#isDamaged = isDamaged;
    this.#wantsLossless = retention.isDownsampled;
    const rawMs = retention.byResolution.get(RESOLUTIONS_MS.raw) ?? 0;
    this.#staying = blocks.filter(
      (block) => resolutionOf(block) === 0 && !isPast(block.maxTimeMs, rawMs, nowMs),
    );
    this.#pendingDeletions = new Set(deletions.map(({ id }) => id));
    this.#isExpiryInForce = (block) => isExpiryInForce(block, retention, nowMs);
    const coarse = blocks.filter((block) => resolutionOf(block) > 0);
    const groups = Map.groupBy(coarse, (block) => successorKey(block, resolutionOf(block)));
    for (const [key, members] of groups) {
      this.#groups.set(
        key,
        Map.groupBy(members, ({ minTimeMs }) => minTimeMs),
      );
    }
  }

  /**
   * The copy that proves that all coarser resolutions that are to be kept exist, or can be made: it records the block, with
   * its present content, as an ancestor. "unneeded": none is to be kept.
   * `isOver`: blocks of this resolution, of the same time as the block, are not kept any more.
   * `isMarked`: the block has its retention mark already, so later cuts of the copy were checked against it as they came.
   */
  proofFor(
    block: BlockMeta,
    isOver: (resolutionMs: number) => boolean,
    isMarked = false,
  ): BlockMeta | "unneeded" | undefined {
    const isProof = (copy: BlockMeta): boolean | undefined =>
      copy.origin?.ancestors.includes(block.ulid) &&
      !isChangedSince(copy.origin, block) &&
      (isMarked || !mayBeCut(copy, block));
    return this.#find(block, isOver, isProof);
  }

  /** A raw block that is kept for longer and has every sample of this lossless or 5 m copy, which therefore needs no 1 h copy. */
  rawFor(copy: BlockMeta): BlockMeta | undefined {
    if (resolutionOf(copy) !== RESOLUTIONS_MS.fiveMinutes) return undefined;
    this.#byVersion ??= Map.groupBy(
      this.#staying.flatMap((raw) => versionsOf(raw).map((ulid) => ({ ulid, raw }))),
      ({ ulid }) => ulid,
    );
    const hasAll = (raw: BlockMeta): boolean =>
      !this.#isDamaged(raw.ulid) &&
      seriesKey(raw) === seriesKey(copy) &&
      !isOfOtherContent(copy, raw) &&
      recordedEditsSince(copy, raw)?.length === 0;
    return this.#byVersion.get(copyOf(copy) ?? "")?.find(({ raw }) => hasAll(raw))?.raw;
  }

  /**
   * Neither has a record, as Thanos and earlier releases wrote them, or the copy was made through a 5 m copy of the same raw block.
   * That is enough to save work, never to delete.
   */
  hasLikelyCopy(block: BlockMeta, isOver: (resolutionMs: number) => boolean): boolean {
    const isLikely = (copy: BlockMeta): boolean =>
      (copy.origin !== undefined) === isLossless(block) &&
      !isOfOtherContent(copy, block) &&
      looksMadeOf(copy, block) &&
      !mayBeCut(copy, block);
    if (block.origin !== undefined && !isLossless(block)) return false;
    const found = this.#find(block, isOver, isLikely);
    if (found === undefined || found === "unneeded") return found !== undefined;
    // Only a new copy replaces that of another version of the block, as after a restore.
    return this.olderCopies(block, resolutionOf(found)).length <= 1;
  }

  /** Older copies that a new copy of the block may replace. One from before the block was uploaded again has other sources. */
  olderCopies(block: BlockMeta, resolutionMs: number): BlockMeta[] {
    const byStart = this.#groups.get(successorKey(block, resolutionMs)) ?? [];
    const versions = new Set(versionsOf(block));
    const inside: BlockMeta[] = [];
    for (const [startMs, copies] of byStart) {
      if (startMs >= block.minTimeMs && startMs < block.maxTimeMs) pushAll(inside, copies);
    }
    return inside.filter(
      (copy) =>
        copy.maxTimeMs <= block.maxTimeMs &&
        (shareSource(copy, block) || versionsOf(copy).some((ulid) => versions.has(ulid))),
    );
  }

  hasCopies(block: BlockMeta): boolean {
    return [...NEXT_RESOLUTION_MS.values()].some(
      (coarserMs) =>
        coarserMs > resolutionOf(block) && this.olderCopies(block, coarserMs).length > 0,
    );
  }

  /**
   * The copy has nothing that the block has not lost on purpose. An edit that can be withdrawn must be in force, and needs the
   * copy's parent, from which the copy would be made again.
   */
  isOutdatedBy(copy: BlockMeta, block: BlockMeta, isStored: (ulid: string) => boolean): boolean {
    const edits = recordedEditsSince(copy, block);
    if (edits === undefined) return false;
    const parent = parentOf(copy, block);
    return (
      edits.length === 0 ||
      (parent !== undefined &&
        isStored(parent) &&
        edits.every((id) => hasBeenThrough(block, id)) &&
        this.#lacksOnlyUnwanted(block, copy))
    );
  }

  #find(
    block: BlockMeta,
    isOver: (resolutionMs: number) => boolean,
    isCopy: (other: BlockMeta) => boolean | undefined,
  ): BlockMeta | "unneeded" | undefined {
    let resolutionMs = nextResolutionOf(block);
    while (resolutionMs !== undefined) {
      const copy = this.#ofSameTime(block, resolutionMs).find(
        (other) =>
          isCopy(other) && isAsEdited(other, block) && this.#lacksOnlyUnwanted(other, block),
      );
      if (copy !== undefined || !isOver(resolutionMs)) return copy;
      resolutionMs = NEXT_RESOLUTION_MS.get(resolutionMs);
    }
    return "unneeded";
  }

  /** No edit that the block has been through, and the other has not, was withdrawn since. */
  #lacksOnlyUnwanted(block: BlockMeta, other: BlockMeta): boolean {
    return (
      ownDeletions(block, other).every((id) => this.#pendingDeletions.has(id)) &&
      (!hasOwnExpiry(block, other) || this.#isExpiryInForce(block))
    );
  }

  #ofSameTime(block: BlockMeta, resolutionMs: number): BlockMeta[] {
    const copies = this.#groups.get(successorKey(block, resolutionMs))?.get(block.minTimeMs) ?? [];
    // A 5 m copy of an earlier release is no reason to give up the exact samples.
    const mustBeLossless = this.#wantsLossless && resolutionMs === RESOLUTIONS_MS.fiveMinutes;
    return copies.filter(
      (copy) =>
        copy.maxTimeMs === block.maxTimeMs &&
        !this.#isDamaged(copy.ulid) &&
        (!mustBeLossless || isLossless(copy)),
    );
  }
}

function rawOf(block: BlockMeta): string | undefined {
  return resolutionOf(block) === 0 ? block.ulid : copyOf(block);
}

function versionsOf(block: BlockMeta): string[] {
  return [rawOf(block) ?? block.ulid, ...(block.origin?.ancestors ?? [])];
}

/** Apart from tombstones, only these edits have taken samples of the copy from the block. Undefined: no record leads from one to the other. */
export function recordedEditsSince(copy: BlockMeta, block: BlockMeta): string[] | undefined {
  const { ancestors = [] } = block.origin ?? {};
  const parents = [parentOf(copy, block), copyOf(copy)];
  const isRecorded = [block.ulid, ...ancestors].some((ulid) => parents.includes(ulid));
  return isRecorded && shareSource(copy, block) ? editsSince(copy, block) : undefined;
}

/** What the copy says it was made from, at the resolution of `finer`. */
export function parentOf(copy: BlockMeta, finer: BlockMeta): string | undefined {
  return resolutionOf(finer) === 0 ? copyOf(copy) : copy.origin?.ancestors[0];
}

function shareSource(left: BlockMeta, right: BlockMeta): boolean {
  return !new Set(left.compaction.sources).isDisjointFrom(new Set(right.compaction.sources));
}

/** A hint survives a rewrite, so it says where a copy's samples came from, and not that it has them all. */
function looksMadeOf(copy: BlockMeta, block: BlockMeta): boolean {
  const raw = rawOf(block);
  return raw === undefined
    ? copy.compaction.sources.join() === block.compaction.sources.join()
    : copyOf(copy) === raw;
}

function successorKey(block: BlockMeta, resolutionMs: number): string {
  return `${resolutionMs} ${seriesKey(block)}`;
}
