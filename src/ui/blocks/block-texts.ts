import type { BlockRange } from "../../base/time-range.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import { formatDuration } from "../format.ts";
import { type BucketBlock, resolutionOf } from "./blocks-source.ts";

const DAY_MS = 86_400_000;

/** Half-open, UTC, to the minute; days where both ends are midnight: "2026-01-02 12:00 – 14:00", "2026-01-02 – 2026-01-03". */
export function rangeText({ minTimeMs, maxTimeMs }: BlockRange): string {
  const isDays = minTimeMs % DAY_MS === 0 && maxTimeMs % DAY_MS === 0;
  const from = minuteText(minTimeMs);
  const to = minuteText(maxTimeMs);
  if (isDays) return `${from.slice(0, 10)} – ${to.slice(0, 10)}`;
  return `${from} – ${from.slice(0, 10) === to.slice(0, 10) ? to.slice(11) : to}`;
}

function minuteText(timeMs: number): string {
  if (!(Math.abs(timeMs) <= 8.64e15)) return "?";
  return new Date(timeMs).toISOString().slice(0, 16).replace("T", " ");
}

/** "raw", "5m", "1h". */
export function resolutionText(block: BucketBlock): string {
  if (isLossless(block.meta)) return "lossless";
  const resolutionMs = resolutionOf(block);
  return resolutionMs === 0 ? "raw" : formatDuration(resolutionMs);
}
