/**
 * Everything there is to do for one tenant, from what lies in the bucket and the time of day. Pure: every compactor comes to the same
 * plan, and a page can show it.
 */
import { inclusive, overlaps } from "../../base/time-range.ts";
import { keepsTombstoned } from "../../blocks/cuts.ts";
import type { DeletionMark } from "../../blocks/deletion-mark.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import { type CompactionOptions, isFresh, isOfTheFuture, planCompactions } from "./compactions.ts";
import { planComparisons } from "./comparisons.ts";
import { planCopyMerges, splitOf } from "./copy-merges.ts";
import { DayCopies, dayCopiesOf } from "./day-copies.ts";
import { planDownsampling } from "./downsampling.ts";
import type { DeletionPolicy } from "./edits.ts";
import type { Job } from "./job.ts";
import { type RedundantBlock, redundantBlocks } from "./redundant.ts";
import { type ExpiredBlock, expiredBlocks } from "./retention.ts";
import { planRewrites } from "./rewrites.ts";
import { resolutionOf, seriesKey, streamKey } from "./stream.ts";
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

export interface PlanOptions extends CompactionOptions, DeletionPolicy {}

export interface TenantPlan {
  /** To be marked for deletion at once, before any job. */
  readonly redundant: readonly RedundantBlock[];
  readonly expired: readonly ExpiredBlock[];
  /** In the order in which they are worth doing. */
  readonly jobs: readonly Job[];
  /** Blocks that end so far ahead that a clock must be wrong; left alone until their time has come. */
  readonly ofTheFuture: readonly string[];
}

/** Plans for the members of merged copies as for any other block. A merged copy is split before anything happens to one of them. */
export function planTenant(tenant: TenantBlocks, options: PlanOptions, nowMs: number): TenantPlan {
  const { blocks, notToCompact, unsound, tombstoned } = tenant;
  const isUntrusted = (ulid: string): boolean =>
    notToCompact.has(ulid) || (unsound?.has(ulid) ?? false);
  const days = new DayCopies(blocks, { has: isUntrusted });
  const plan = planDays(
    {
      ...tenant,
      blocks: days.blocks,
      notToCompact: days.heldBy(notToCompact),
      notToDownsample: days.heldBy(tenant.notToDownsample),
      unsound: days.heldBy(unsound),
      tombstoned: days.heldBy(tombstoned),
    },
    options,
    nowMs,
  );
  const isStored = ({ ulid }: { readonly ulid: string }): boolean => days.holderOf(ulid) === ulid;
  const whole = days.wholeExpired(plan.expired);
  const touched = new Set(
    [...plan.redundant, ...plan.expired, ...plan.jobs.flatMap(blocksOf)].map(({ ulid }) => ulid),
  );
  const toSplit = days.merged.filter(
    (block) =>
      !notToCompact.has(block.ulid) &&
      !whole.some((one) => one.block === block) &&
      dayCopiesOf(block).some(({ ulid }) => touched.has(ulid)),
  );
  // A job has to see every older copy of its day, or one would outlive it.
  const waits = ({ kind, blocks: [first] }: Job): boolean =>
    first !== undefined &&
    (kind === "downsample" || !isRaw(first)) &&
    (!isStored(first) ||
      toSplit.some(
        (block) =>
          overlaps(inclusive(block), inclusive(first)) && seriesKey(block) === seriesKey(first),
      ));
  // The members that are left are those of corrupt blocks, which are the operator's to delete.
  const ready = plan.jobs
    .filter((job) => !waits(job))
    .map(({ outdated, compared, ...job }) => ({
      ...job,
      ...(outdated && { outdated: outdated.filter(isStored) }),
      ...(compared && { compared: compared.filter(isStored) }),
    }));
  const expiredRaw = new Set(plan.expired.map(({ block }) => block).filter(isRaw));
  const changing = days.blocks.filter(
    (block) =>
      (touched.has(block.ulid) && !expiredRaw.has(block)) || isFresh(block, options, nowMs),
  );
  const isSettled = ({ ulid }: BlockMeta): boolean =>
    !isUntrusted(ulid) && !tombstoned?.has(ulid) && !tenant.notToDownsample?.has(ulid);
  const copies = blocks.filter((block) => isLossless(block) && isSettled(block));
  const merges = options.retention.isDownsampled
    ? planCopyMerges(copies, changing, options, nowMs)
    : [];
  return {
    redundant: plan.redundant
      .filter(isStored)
      .map((one) => ({ ...one, successor: days.holderOf(one.successor) })),
    expired: [...plan.expired.filter(isStored), ...whole].map((one) =>
      one.copy === undefined ? one : { ...one, copy: days.holderOf(one.copy) },
    ),
    jobs: [...ready, ...toSplit.map(splitOf), ...merges],
    ofTheFuture: plan.ofTheFuture,
  };
}

function blocksOf({ blocks, outdated = [], compared = [] }: Job): BlockMeta[] {
  return [...blocks, ...outdated, ...compared];
}

function planDays(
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
  const corrupt = new Set(
    kept
      .filter(
        (block) => isLossless(block) && notToCompact.has(block.ulid) && unsound?.has(block.ulid),
      )
      .map(({ ulid }) => ulid),
  );
  const marked = new Set([...leftAlone, ...overlapping(kept, leftAlone.difference(corrupt))]);
  // A copy that has lost a file is made again. A lossy one with a no-compact mark is the operator's to deal with.
  const isDamaged = (ulid: string): boolean =>
    corrupt.has(ulid) || (isUntrusted(ulid) && !notToCompact.has(ulid));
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
        {
          planned,
          marked: new Set([...marked, ...waiting.map(({ ulid }) => ulid)]),
          corrupt,
          successors,
        },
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
  const hides = (a: BlockMeta, b: BlockMeta): boolean =>
    overlaps(inclusive(a), inclusive(b)) && streamKey(a) === streamKey(b);
  return blocks
    .filter((block) => others.some((other) => hides(block, other)))
    .map(({ ulid }) => ulid);
}
