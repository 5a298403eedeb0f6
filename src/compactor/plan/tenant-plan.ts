/**
 * Everything there is to do for one tenant, from what lies in the bucket and the time of day. Pure: every compactor comes to the same
 * plan, and a page can show it.
 */
import { keepsTombstoned } from "../../blocks/cuts.ts";
import type { DeletionMark } from "../../blocks/deletion-mark.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type CompactionOptions, isOfTheFuture, planCompactions } from "./compactions.ts";
import { planComparisons } from "./comparisons.ts";
import { planDownsampling } from "./downsampling.ts";
import type { Wishes } from "./edits.ts";
import type { Job } from "./job.ts";
import { type RedundantBlock, redundantBlocks } from "./redundant.ts";
import { type ExpiredBlock, expiredBlocks } from "./retention.ts";
import { planRewrites } from "./rewrites.ts";
import { resolutionOf, streamKey } from "./stream.ts";
import { Successors } from "./successors.ts";

export interface TenantBlocks {
  /** Complete blocks that are not marked for deletion. */
  readonly blocks: readonly BlockMeta[];
  /** ULIDs of those with a no-compact mark. */
  readonly notToCompact: ReadonlySet<string>;
  /** Those of `notToCompact` that deletions and series retention still apply to. */
  readonly rewritable?: ReadonlySet<string>;
  readonly notToDownsample?: ReadonlySet<string>;
  /** Those that have lost a file, or may be corrupt. */
  readonly unsound?: Pick<ReadonlySet<string>, "has">;
  readonly tombstoned?: ReadonlySet<string>;
  /** The deletion marks of the other blocks, by ULID. */
  readonly marks?: ReadonlyMap<string, Pick<DeletionMark, "cause">>;
  /** False if a marked block that may return still needs this one: its retention mark would be removed again. */
  readonly mayMark?: (ulid: string) => boolean;
}

export interface PlanOptions extends CompactionOptions, Wishes {}

export interface TenantPlan {
  /** To be marked for deletion at once, before any job. */
  readonly redundant: readonly RedundantBlock[];
  readonly expired: readonly ExpiredBlock[];
  /** In the order in which they are worth doing. */
  readonly jobs: readonly Job[];
  /** Blocks that end so far ahead that a clock must be wrong; left alone until their time has come. */
  readonly ofTheFuture: readonly string[];
}

export function planTenant(
  {
    blocks,
    notToCompact,
    rewritable,
    notToDownsample = new Set(),
    unsound,
    tombstoned,
    marks,
    mayMark = () => true,
  }: TenantBlocks,
  options: PlanOptions,
  nowMs: number,
): TenantPlan {
  const isUntrusted = (ulid: string): boolean =>
    notToCompact.has(ulid) || (unsound?.has(ulid) ?? false);
  const intact = blocks.filter(({ ulid }) => !isUntrusted(ulid) && !tombstoned?.has(ulid));
  const redundant = redundantBlocks(intact, options, nowMs);
  const replaced = new Set(redundant.map(({ ulid }) => ulid));
  const current = blocks.filter(({ ulid }) => !replaced.has(ulid));
  const expired = options.isExpiryPaused
    ? []
    : expiredBlocks(current, { has: isUntrusted }, options, nowMs).filter(({ ulid }) =>
        mayMark(ulid),
      );
  const gone = new Set(expired.map(({ ulid }) => ulid));
  const kept = current.filter(({ ulid }) => !gone.has(ulid));
  const usable = kept.filter(({ ulid }) => !notToCompact.has(ulid));
  const compactions = planCompactions(usable, options, nowMs);
  const editable = kept.filter(({ ulid }) => !notToCompact.has(ulid) || rewritable?.has(ulid));
  const leftAlone = new Set([...notToCompact, ...notToDownsample]);
  const marked = new Set([...leftAlone, ...overlapping(kept, leftAlone)]);
  // A copy that has lost a file is made again. One with a no-compact mark is the operator's to deal with.
  const isDamaged = (ulid: string): boolean => isUntrusted(ulid) && !notToCompact.has(ulid);
  const successors = new Successors(kept, options, nowMs, isDamaged);
  const rewrites = planRewrites(
    editable,
    { planned: compactions, marked, successors },
    options,
    nowMs,
  );
  const busy = new Set([...compactions, ...rewrites].flatMap((job) => job.blocks));
  const idle = intact.filter(
    (block) => !busy.has(block) && !replaced.has(block.ulid) && !gone.has(block.ulid),
  );
  const planned = [...compactions, ...rewrites, ...planComparisons(idle)].map((job) =>
    job.blocks.some((block) => successors.hasCopies(block)) ? { ...job, hasCopies: true } : job,
  );
  const unreplaced = new Set(current.map(({ ulid }) => ulid));
  const needsItsCopy = (ulid: string): boolean =>
    unreplaced.has(ulid) || marks?.get(ulid)?.cause.reason === "retention";
  const isStored = (ulid: string): boolean => unreplaced.has(ulid) || marks?.has(ulid) === true;
  // A job that replaced what a redundant copy gives way to, before it is marked, would leave it with its deleted samples.
  const unmarked = blocks.filter((block) => replaced.has(block.ulid) && !isRaw(block));
  const waiting = kept.filter((block) => unmarked.some((copy) => keepsTombstoned(copy, block)));
  const downsampling = options.retention.isDownsampled
    ? planDownsampling(
        kept,
        { planned, marked: new Set([...marked, ...waiting.map(({ ulid }) => ulid)]), successors },
        { needsItsCopy, isStored },
        options,
        nowMs,
      )
    : [];
  return {
    redundant,
    expired,
    jobs: [...planned, ...downsampling],
    ofTheFuture: kept
      .filter((block) => isOfTheFuture(block, options, nowMs))
      .map(({ ulid }) => ulid),
  };
}

function isRaw(block: BlockMeta): boolean {
  return resolutionOf(block) === 0;
}

/** A query reads one resolution per moment, so downsampling these blocks would hide the marked ones that they overlap. */
function overlapping(blocks: readonly BlockMeta[], marked: ReadonlySet<string>): string[] {
  const others = blocks.filter(({ ulid }) => marked.has(ulid));
  const overlaps = (a: BlockMeta, b: BlockMeta): boolean =>
    a.minTimeMs < b.maxTimeMs && b.minTimeMs < a.maxTimeMs && streamKey(a) === streamKey(b);
  return blocks
    .filter((block) => others.some((other) => overlaps(block, other)))
    .map(({ ulid }) => ulid);
}
