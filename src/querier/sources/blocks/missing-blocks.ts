/** What people are told about blocks that could not be read. */
import { OpError } from "../../../base/errors.ts";
import type { ChosenRange } from "../../../blocks/choose-blocks.ts";
import type { MissingBlock } from "./blocks-read.ts";

/** So many are named; the others are counted. */
const NAMED_MAX = 3;

export function missingBlocksError(missing: readonly MissingBlock[]): OpError {
  return new OpError(
    "store-consistency-check-failed",
    `blocks of the bucket could not be read, so samples ${describeTimes(missing)} would be missing: ${describeBlocks(missing)}; partial_response=true answers without them (err-mimir-store-consistency-check-failed)`,
    { blocks: missing.map(({ ulid }) => ulid) },
  );
}

export function missingBlocksWarning(missing: readonly MissingBlock[]): string {
  return `samples ${describeTimes(missing)} may be missing: ${describeBlocks(missing)}`;
}

export function describeTimes(ranges: readonly ChosenRange[]): string {
  const texts = joined(ranges).map(
    ({ minTimeMs, maxTimeMs }) => `from ${timeText(minTimeMs)} to ${timeText(maxTimeMs)}`,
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

/** Ranges that touch are one. */
function joined(ranges: readonly ChosenRange[]): readonly ChosenRange[] {
  const out: { minTimeMs: number; maxTimeMs: number }[] = [];
  for (const { minTimeMs, maxTimeMs } of ranges.toSorted((a, b) => a.minTimeMs - b.minTimeMs)) {
    const last = out.at(-1);
    if (last !== undefined && minTimeMs <= last.maxTimeMs + 1) {
      last.maxTimeMs = Math.max(last.maxTimeMs, maxTimeMs);
    } else {
      out.push({ minTimeMs, maxTimeMs });
    }
  }
  return out;
}

/** Dates end before the times that a query may name. */
const DATE_MAX_MS = 8.64e15;

function timeText(timeMs: number): string {
  return Math.abs(timeMs) > DATE_MAX_MS
    ? `${timeMs < 0 ? "the beginning" : "the end"} of time`
    : new Date(timeMs).toISOString();
}
