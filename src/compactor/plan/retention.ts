/**
 * What has become too old. A tenant has one period for everything, others for some series, and others for each resolution:
 *
 *   - a series is kept for the period of the first rule that selects it, else for the general period;
 *   - a block goes when all of its series have expired; before that it is rewritten without those that have;
 *   - a resolution's period takes the blocks of that resolution only, and not before
 *     the coarser resolutions that are kept for longer exist, or can be made of what stays.
 */
import { maxOf } from "../../base/arrays.ts";
import type { SeriesRetention } from "../../model/limits.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { resolutionOf } from "./stream.ts";
import { Successors } from "./successors.ts";

/** 0 is for ever. */
export interface Retention {
  readonly periodMs: number;
  readonly rules: readonly SeriesRetention[];
  /** Of blocks of one resolution; absent or 0: as `periodMs`. */
  readonly byResolution: ReadonlyMap<number, number>;
  readonly isDownsampled: boolean;
}

export interface ExpiredBlock {
  readonly ulid: string;
  /** For the mark. */
  readonly reason: string;
}

/** `notToCompact`: ULIDs of blocks that may be damaged, and so do not count as a copy. */
export function expiredBlocks(
  blocks: readonly BlockMeta[],
  notToCompact: ReadonlySet<string>,
  retention: Retention,
  nowMs: number,
): ExpiredBlock[] {
  const successors = new Successors(blocks.filter(({ ulid }) => !notToCompact.has(ulid)));
  return blocks.flatMap((block) => {
    const { ulid, maxTimeMs } = block;
    if (isPast(maxTimeMs, longestPeriod(retention), nowMs)) {
      return [{ ulid, reason: "older than the retention period" }];
    }
    const isOver = isResolutionOver(block, retention, nowMs);
    if (!isOver(resolutionOf(block))) return [];
    // With downsampling off, only a period that somebody has set asks for a coarser copy.
    const isUnwanted = (resolutionMs: number): boolean =>
      isOver(resolutionMs) ||
      !(retention.isDownsampled || retention.byResolution.get(resolutionMs));
    const isFree = successors.areMade(block, isUnwanted);
    return isFree ? [{ ulid, reason: "older than the retention period of its resolution" }] : [];
  });
}

/** Tells whether blocks of a resolution, of the same time as the block, have had their time. */
export function isResolutionOver(
  { maxTimeMs }: Pick<BlockMeta, "maxTimeMs">,
  { byResolution }: Retention,
  nowMs: number,
): (resolutionMs: number) => boolean {
  return (resolutionMs) => isPast(maxTimeMs, byResolution.get(resolutionMs) ?? 0, nowMs);
}

/** Of the series in a block, those whose time has come. */
export interface SeriesExpiry {
  /** In order: the first that selects a series decides. */
  readonly rules: readonly { readonly selector: string; readonly hasExpired: boolean }[];
  /** Of series that no rule selects. */
  readonly othersExpired: boolean;
}

/** Undefined: none has expired. */
export function seriesExpiry(
  { maxTimeMs }: Pick<BlockMeta, "maxTimeMs">,
  { rules, periodMs }: Retention,
  nowMs: number,
): SeriesExpiry | undefined {
  const judged = rules.map((rule) => ({
    selector: rule.selector,
    hasExpired: isPast(maxTimeMs, rule.periodMs, nowMs),
  }));
  const othersExpired = isPast(maxTimeMs, periodMs, nowMs);
  // Rules behind the last expired one change nothing, unless the others have expired.
  const last = othersExpired ? judged.length : judged.findLastIndex((rule) => rule.hasExpired) + 1;
  if (last === 0 && !othersExpired) return undefined;
  return { rules: judged.slice(0, last), othersExpired };
}

function longestPeriod({ periodMs, rules }: Retention): number {
  const periods = [periodMs, ...rules.map((rule) => rule.periodMs)];
  return periods.includes(0) ? 0 : maxOf(periods);
}

function isPast(maxTimeMs: number, periodMs: number, nowMs: number): boolean {
  return periodMs > 0 && maxTimeMs + periodMs <= nowMs;
}
