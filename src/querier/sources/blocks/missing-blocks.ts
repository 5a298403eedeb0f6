/** Errors and warnings about unreadable blocks. */

import { OpError } from "../../../base/errors.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import { timeText } from "../../../base/time-text.ts";
import type { DamagedBlock } from "../../../blocks/bucket-index.ts";
import { joinedRanges } from "../../../tsdb/block/tombstones.ts";
import type { MissingBlock } from "./blocks-read.ts";

/** Further blocks are only counted. */
const NAMED_MAX = 3;

export function missingBlocksError(missing: readonly MissingBlock[]): OpError {
  return new OpError(
    "store-consistency-check-failed",
    `failed to read some blocks, so samples ${describeTimes(missing)} would be missing: ${describeBlocks(missing)}; set partial_response=true to accept an incomplete result (err-mimir-store-consistency-check-failed)`,
    { blocks: missing.map(({ ulid }) => ulid) },
  );
}

export function missingBlocksWarning(missing: readonly MissingBlock[]): string {
  return `samples ${describeTimes(missing)} may be missing: ${describeBlocks(missing)}`;
}

/** Such a block may not even overlap the range, so it only warns. */
export function damagedBlocksWarnings(damaged: readonly DamagedBlock[]): string[] {
  const more = damaged.length - NAMED_MAX;
  return [
    ...damaged
      .slice(0, NAMED_MAX)
      .map(({ ulid, message }) => `samples of block ${ulid} may be missing: ${message}`),
    ...(more > 0 ? [`samples of ${more} more damaged blocks may be missing`] : []),
  ];
}

export function keptDeletedWarnings(ulids: readonly string[]): string[] {
  const more = ulids.length - NAMED_MAX;
  return [
    ...ulids
      .toSorted()
      .slice(0, NAMED_MAX)
      .map(
        (ulid) =>
          `downsampled block ${ulid} may have samples that tombstones deleted: mark it for deletion if its other samples are not needed`,
      ),
    ...(more > 0
      ? [`${more} more downsampled blocks may have samples that tombstones deleted`]
      : []),
  ];
}

export function labelConflictWarnings(conflicts: readonly string[]): string[] {
  const [first] = conflicts.toSorted();
  if (first === undefined) return [];
  return [`series may appear twice: ${first}; correct the labels in meta.json`];
}

export function describeTimes(ranges: readonly TimeRange[]): string {
  const texts = joinedRanges(ranges).map(
    ({ minTimeMs, maxTimeMs }) => `from ${boundText(minTimeMs)} to ${boundText(maxTimeMs)}`,
  );
  return texts.join(" and ");
}

function describeBlocks(missing: readonly MissingBlock[]): string {
  const named = missing
    .slice(0, NAMED_MAX)
    .map(({ ulid, reasons }) => `block ${ulid} (${reasons.join("; ")})`);
  const more = missing.length - named.length;
  return `${named.join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}

/** Query times can exceed the range of Date. */
function boundText(timeMs: number): string {
  return timeText(timeMs, `${timeMs < 0 ? "the beginning" : "the end"} of time`);
}
