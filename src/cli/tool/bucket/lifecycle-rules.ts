/**
 * Which lifecycle rules a bucket should have, and what is wrong with those that it has: pure.
 *
 * Old blocks are read seldom and must be readable at once: infrequent access and instant retrieval fit, archives that have to be
 * restored do not. Nothing may be deleted by its age: that of an object counts from its upload, which compaction renews, and the files of
 * a block would go one after the other. Old versions and parts of uploads that were given up are waste.
 */

import type { LifecycleRule } from "@aws-sdk/client-s3";
import { formatNumberOf } from "../../../ui/format.ts";

/** The name that the rule has in the blueprint: whoever has applied it by hand has it already. */
const RULE_ID = "ArchiveHistoricalTelemetryToGlacier";

/** Objects there have to be restored before they can be read, which takes minutes to hours. */
const UNREADABLE_CLASSES: ReadonlySet<string | undefined> = new Set(["GLACIER", "DEEP_ARCHIVE"]);

export interface LifecycleFinding {
  /** "breaks": blocks cannot be read, or not all of them. "lacks": money is wasted. */
  readonly kind: "breaks" | "lacks";
  readonly text: string;
}

/** `place` is the folder of Muninn in the bucket, with its slash, or empty. */
export function wantedRule(place: string): LifecycleRule {
  return {
    ID: RULE_ID,
    Status: "Enabled",
    Filter: { Prefix: place },
    Transitions: [
      { Days: 90, StorageClass: "STANDARD_IA" },
      { Days: 365, StorageClass: "GLACIER_IR" },
    ],
    NoncurrentVersionExpiration: { NoncurrentDays: 14 },
    AbortIncompleteMultipartUpload: { DaysAfterInitiation: 7 },
  };
}

/** Ours replaces the one of the same name and folder. That of an installation in another folder stays, as all others do. */
export function withWantedRule(rules: readonly LifecycleRule[], place: string): LifecycleRule[] {
  const isTaken = rules.some((rule) => rule.ID === RULE_ID && prefixOf(rule) !== place);
  const wanted = { ...wantedRule(place), ...(isTaken && { ID: `${RULE_ID}-${place}` }) };
  return [...rules.filter(({ ID }) => ID !== wanted.ID), wanted];
}

export function lifecycleFindings(
  rules: readonly LifecycleRule[],
  place: string,
): LifecycleFinding[] {
  const ours = rules.filter((rule) => rule.Status === "Enabled" && concerns(rule, place));
  const findings = ours.flatMap(breakages);
  const lacks = (isThere: boolean, text: string): void => {
    if (!isThere) findings.push({ kind: "lacks", text });
  };
  // A rule for one tenant's folder can break its blocks, but saves nothing for the others.
  const some = (has: (rule: LifecycleRule) => boolean): boolean =>
    ours.some((rule) => place.startsWith(prefixOf(rule)) && has(rule));
  lacks(
    some(({ Transitions = [] }) => Transitions.length > 0),
    "no rule moves old blocks to cheaper storage",
  );
  lacks(
    some((rule) => rule.NoncurrentVersionExpiration !== undefined),
    "no rule deletes old versions: if the bucket keeps versions, what compaction replaces is billed forever",
  );
  lacks(
    some((rule) => rule.AbortIncompleteMultipartUpload !== undefined),
    "no rule removes abandoned multipart uploads: their parts are billed, and no listing shows them",
  );
  return findings;
}

function breakages(rule: LifecycleRule): LifecycleFinding[] {
  const { ID = "", Transitions = [], Expiration } = rule;
  const name = `rule "${ID}"`;
  const findings: LifecycleFinding[] = [];
  for (const { StorageClass, Days, Date: date } of Transitions) {
    if (!UNREADABLE_CLASSES.has(StorageClass)) continue;
    const text = `${name} moves objects to ${StorageClass} ${whenText(Days, date)}: queries of them fail until they are restored; GLACIER_IR costs little more and can be read immediately`;
    findings.push({ kind: "breaks", text });
  }
  if (Expiration?.Days !== undefined || Expiration?.Date !== undefined) {
    const text = `${name} deletes objects ${whenText(Expiration.Days, Expiration.Date)}, regardless of their samples' timestamps, and deletes blocks file by file: use limits.compactor_blocks_retention_period instead`;
    findings.push({ kind: "breaks", text });
  }
  return findings;
}

function whenText(days: number | undefined, date: Date | undefined): string {
  return days === undefined
    ? `on ${date?.toISOString().slice(0, 10)}`
    : `${formatNumberOf(days, "day", "days")} after upload`;
}

/** Our objects have no tags. */
function concerns(rule: LifecycleRule, place: string): boolean {
  const { Filter } = rule;
  if (Filter?.Tag !== undefined || (Filter?.And?.Tags ?? []).length > 0) return false;
  const prefix = prefixOf(rule);
  return prefix.startsWith(place) || place.startsWith(prefix);
}

function prefixOf({ Filter, Prefix }: LifecycleRule): string {
  return Filter?.Prefix ?? Filter?.And?.Prefix ?? Prefix ?? "";
}
