/** A tenant's blocks as lanes of a time line: raw samples by compaction level, then the downsampled ones. */
import { isLossless } from "../../tsdb/block/lossless.ts";
import { formatBytes, formatDuration, formatNumberOf } from "../format.ts";
import { rangeText } from "./block-texts.ts";
import { type BucketBlock, resolutionOf, sizeOf } from "./blocks-source.ts";
import type { BarLook, Lane } from "./time-line.ts";

export interface BlockLanesOptions {
  /** Where a click on a block leads. */
  readonly hrefOf: (ulid: string) => string;
  /** ULID of the one that the page has the details of. */
  readonly chosen: string | null;
}

export function blockLanes(
  blocks: readonly BucketBlock[],
  { hrefOf, chosen }: BlockLanesOptions,
): Lane[] {
  const lanes = Map.groupBy(blocks, laneKey);
  const inOrder = [...lanes].sort(([left], [right]) => left - right);
  return inOrder.map(([key, members]) => ({
    key: `lane${key}`,
    title: laneTitle(members[0]),
    note: laneNote(members),
    bars: members.map((block) => {
      const { ulid, minTimeMs, maxTimeMs } = block.meta;
      const look = (): BarLook => ({
        ...lookOf(block),
        href: hrefOf(ulid),
        isChosen: ulid === chosen,
      });
      return { key: ulid, minTimeMs, maxTimeMs, look };
    }),
  }));
}

const LEVELS_MAX = 1000;

/** Levels of raw blocks; downsampled ones are in one lane each, behind them. */
function laneKey(block: BucketBlock): number {
  const resolutionMs = resolutionOf(block);
  if (isLossless(block.meta)) return LEVELS_MAX + 1;
  if (resolutionMs > 0) return LEVELS_MAX + resolutionMs;
  return Math.min(block.meta.compaction.level, LEVELS_MAX);
}

function laneTitle(block: BucketBlock | undefined): string {
  if (block === undefined) return "";
  const resolutionMs = resolutionOf(block);
  if (isLossless(block.meta)) return "Lossless copies";
  if (resolutionMs > 0) return `Downsampled to ${formatDuration(resolutionMs)}`;
  const { level } = block.meta.compaction;
  return level <= 1 ? "Raw, as uploaded by ingesters" : `Raw, compacted to level ${level}`;
}

function laneNote(blocks: readonly BucketBlock[]): string {
  const bytes = blocks.reduce((sum, block) => sum + (sizeOf(block) ?? 0), 0);
  const count = formatNumberOf(blocks.length, "block", "blocks");
  return bytes === 0 ? count : `${count}, ${formatBytes(bytes)}`;
}

function lookOf(block: BucketBlock): BarLook {
  const { ulid, minTimeMs, maxTimeMs } = block.meta;
  const lengthText = formatDuration(maxTimeMs - minTimeMs);
  const sizeBytes = sizeOf(block);
  const size = sizeBytes === undefined ? "" : formatBytes(sizeBytes);
  return {
    tone: toneOf(block),
    text: lengthText,
    description: [
      ulid,
      `${rangeText(block.meta)} (${lengthText})`,
      size,
      block.markedForDeletionMs === undefined ? "" : "marked for deletion",
      block.keptBecause === undefined ? "" : "marked no-compact",
    ]
      .filter((line) => line !== "")
      .join("\n"),
  };
}

function toneOf(block: BucketBlock): string {
  return [
    resolutionTone(resolutionOf(block)),
    block.markedForDeletionMs === undefined ? "" : "leaving-block",
    block.keptBecause === undefined ? "" : "kept-block",
  ]
    .filter((name) => name !== "")
    .join(" ");
}

export function resolutionTone(resolutionMs: number): string {
  return resolutionMs === 0 ? "raw" : resolutionMs < 3_600_000 ? "minutes" : "hours";
}
