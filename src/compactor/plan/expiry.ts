/** Retention of single series: a series is kept for the period of the first rule that selects it, else for the general period. */
import { maxOf } from "../../base/arrays.ts";
import type { SeriesRetention } from "../../model/limits.ts";
import { hashText } from "../../ring/hash-text.ts";
import type { BlockMeta, SeriesExpiry } from "../../tsdb/block/block-meta.ts";
import { EXPIRY_PREFIX, hasBeenThrough } from "./hints.ts";

/** 0 is for ever. */
export interface Retention {
  readonly periodMs: number;
  readonly rules: readonly SeriesRetention[];
  /** Of blocks of one resolution; absent or 0: as `periodMs`. */
  readonly byResolution: ReadonlyMap<number, number>;
  readonly isDownsampled: boolean;
}

type BlockEnd = Pick<BlockMeta, "maxTimeMs">;

/** Undefined: none has expired. */
export function seriesExpiry(
  { maxTimeMs }: BlockEnd,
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

/** When each period that is over for the block ended. */
export function expiryTimesMs(
  { maxTimeMs }: BlockEnd,
  { rules, periodMs }: Retention,
  nowMs: number,
): number[] {
  return [periodMs, ...rules.map((rule) => rule.periodMs)]
    .filter((one) => isPast(maxTimeMs, one, nowMs))
    .map((one) => maxTimeMs + one);
}

/** The same for the same rules in the same state. */
export function expiryId(expiry: SeriesExpiry): string {
  const text = JSON.stringify(expiry);
  const digits = [hashText(text), hashText(text, 1)].map((hash) =>
    hash.toString(16).padStart(8, "0"),
  );
  return EXPIRY_PREFIX + digits.join("");
}

/** Every series that `past` expires is expired by `present` too. Selectors are compared as text, so false may mean "unknown". */
export function isWithin(past: SeriesExpiry, present: SeriesExpiry | undefined): boolean {
  if (present === undefined) return false;
  const earlier = new Set<string>();
  const reachable = present.rules.filter(
    ({ selector }, i, all) => all.findIndex((rule) => rule.selector === selector) === i,
  );
  // The series that `selector` decided on; undefined stands for those that no rule selected.
  const areExpired = (selector: string | undefined): boolean => {
    const decisive = reachable.find(
      (rule) => !earlier.has(rule.selector) && (!rule.hasExpired || rule.selector === selector),
    );
    return decisive?.hasExpired ?? present.othersExpired;
  };
  for (const { selector, hasExpired } of past.rules) {
    if (hasExpired && !earlier.has(selector) && !areExpired(selector)) return false;
    earlier.add(selector);
  }
  return !past.othersExpired || areExpired(undefined);
}

/** The series that retention last took out of the block are expired under today's rules too. */
export function isExpiryInForce(block: BlockMeta, retention: Retention, nowMs: number): boolean {
  const present = seriesExpiry(block, retention, nowMs);
  const past = block.origin?.edits.expiry;
  if (past !== undefined) return isWithin(past, present);
  return present !== undefined && hasBeenThrough(block, expiryId(present));
}

export function longestPeriod({ periodMs, rules }: Retention): number {
  const periods = [periodMs, ...rules.map((rule) => rule.periodMs)];
  return periods.includes(0) ? 0 : maxOf(periods);
}

export function isPast(maxTimeMs: number, periodMs: number, nowMs: number): boolean {
  return periodMs > 0 && maxTimeMs + periodMs <= nowMs;
}
