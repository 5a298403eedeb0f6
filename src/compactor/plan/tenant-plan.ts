/**
 * Everything there is to do for one tenant, from what lies in the bucket and the time of day. Pure: every compactor comes to the same
 * plan, and a page can show it.
 */
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type CompactionOptions, isOfTheFuture, planCompactions } from "./compactions.ts";
import { planDownsampling } from "./downsampling.ts";
import type { Wishes } from "./edits.ts";
import type { Job } from "./job.ts";
import { type ExpiredBlock, expiredBlocks } from "./retention.ts";
import { planRewrites } from "./rewrites.ts";
import { resolutionOf, streamKey } from "./stream.ts";
import { supersededBlocks } from "./superseded.ts";

export interface TenantBlocks {
  /** Complete blocks that are not marked for deletion. */
  readonly blocks: readonly BlockMeta[];
  /** ULIDs of those with a no-compact mark. */
  readonly notToCompact: ReadonlySet<string>;
  /** Those of `notToCompact` that deletions and series retention still apply to. */
  readonly rewritable?: ReadonlySet<string>;
  readonly notToDownsample?: ReadonlySet<string>;
}

export interface PlanOptions extends CompactionOptions, Wishes {
  /** Some members cannot read `downsampled/`: write nothing there, and delete nothing in favour of what is there. */
  readonly hasOldMembers?: boolean;
}

export interface TenantPlan {
  /** To be marked for deletion at once, before any job. */
  readonly superseded: readonly string[];
  readonly expired: readonly ExpiredBlock[];
  /** In the order in which they are worth doing. */
  readonly jobs: readonly Job[];
  /** Blocks that end so far ahead that a clock must be wrong; left alone until their time has come. */
  readonly ofTheFuture: readonly string[];
}

export function planTenant(
  { blocks, notToCompact, rewritable, notToDownsample = new Set() }: TenantBlocks,
  options: PlanOptions,
  nowMs: number,
): TenantPlan {
  const { hasOldMembers = false } = options;
  const superseded = supersededBlocks(hasOldMembers ? blocks.filter(isRaw) : blocks);
  const current = blocks.filter(({ ulid }) => !superseded.has(ulid));
  const retention = hasOldMembers
    ? { ...options.retention, byResolution: new Map<number, number>() }
    : options.retention;
  const expired = expiredBlocks(current, notToCompact, retention, nowMs);
  const gone = new Set(expired.map(({ ulid }) => ulid));
  const kept = current.filter(({ ulid }) => !gone.has(ulid));
  const usable = kept.filter(({ ulid }) => !notToCompact.has(ulid));
  const compactions = planCompactions(usable, options, nowMs);
  const editable = kept.filter(({ ulid }) => !notToCompact.has(ulid) || rewritable?.has(ulid));
  const leftAlone = new Set([...notToCompact, ...notToDownsample]);
  const marked = new Set([...leftAlone, ...overlapping(kept, leftAlone)]);
  const rewrites = planRewrites(editable, { planned: compactions, marked }, options, nowMs);
  const planned = [...compactions, ...rewrites];
  const downsampling = options.retention.isDownsampled
    ? planDownsampling(kept, { planned, marked }, options, nowMs)
    : [];
  return {
    superseded: [...superseded],
    expired,
    jobs: hasOldMembers
      ? planned.filter((job) => job.blocks.every(isRaw))
      : [...planned, ...downsampling],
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
