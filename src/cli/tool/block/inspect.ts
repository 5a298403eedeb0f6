/** `muninn tool block inspect`: what is in a block, and what takes the room. */

import { formatDuration } from "../../../base/duration.ts";
import { timeText } from "../../../base/time-text.ts";
import type { Block } from "../../../tsdb/block/block.ts";
import { isLossless } from "../../../tsdb/block/lossless.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { type Column, harmless, percent, tableLines } from "../table.ts";
import type { BlockArguments } from "./block-arguments.ts";

const SIZES: readonly Column[] = [
  { title: "PART" },
  { title: "BYTES", align: "right" },
  { title: "SHARE", align: "right" },
  { title: "BYTES/SAMPLE", align: "right" },
];

export async function inspect(
  block: Block,
  { top }: Pick<BlockArguments, "top">,
  { out }: CommandMachine,
): Promise<ExitCode> {
  for (const line of metaLines(block)) out(line);
  const print = (lines: readonly string[]): void => {
    out("");
    for (const line of lines) out(line);
  };
  print(tableLines(SIZES, sizeRows(block)));
  const { names, pairs } = await largestLabels(block, top);
  print(
    tableLines(
      [{ title: "LABELS WITH MOST VALUES" }, { title: "VALUES", align: "right" }],
      names.map(({ text, count }) => [text, String(count)]),
    ),
  );
  print(
    tableLines(
      [{ title: "LABELS OF MOST SERIES" }, { title: "SERIES", align: "right" }],
      pairs.map(({ text, count }) => [text, String(count)]),
    ),
  );
  return EXIT.ok;
}

function metaLines({ meta }: Block): string[] {
  const { stats, compaction, thanos } = meta;
  const resolutionMs = thanos?.resolutionMs ?? 0;
  const resolution = resolutionMs === 0 ? "raw samples" : formatDuration(resolutionMs);
  const labels = Object.entries(thanos?.labels ?? {}).map(([name, value]) => `${name}="${value}"`);
  const duration = formatDuration(meta.maxTimeMs - meta.minTimeMs);
  return [
    `block       ${harmless(meta.ulid)}`,
    `time        ${timeText(meta.minTimeMs)} to ${timeText(meta.maxTimeMs)} (${duration})`,
    `resolution  ${isLossless(meta) ? "lossless copy" : resolution}`,
    `compaction  level ${compaction.level}, of ${compaction.sources.length} source blocks`,
    `made by     ${harmless(thanos?.source || "Prometheus")}`,
    `labels      ${labels.length === 0 ? "none" : harmless(labels.join(", "))}`,
    `series      ${stats.numSeries}`,
    `chunks      ${stats.numChunks}`,
    `samples     ${stats.numSamples}`,
    ...(stats.numUncountedSeries
      ? [
          `of these    ${stats.numUncountedSeries} series and ${stats.numUncountedSamples ?? 0} samples are corrections or start times`,
        ]
      : []),
  ];
}

function sizeRows(block: Block): string[][] {
  const { toc } = block.header;
  const chunkBytes = block.segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const parts: [string, number][] = [
    ["chunks", chunkBytes],
    ["index: symbols", toc.series],
    ["index: series", toc.labelIndices - toc.series],
    ["index: label indices", toc.postings - toc.labelIndices],
    ["index: postings", toc.labelOffsets - toc.postings],
    ["index: label offsets", toc.postingsOffsets - toc.labelOffsets],
    ["index: postings offsets", toc.toc - toc.postingsOffsets],
  ];
  const total = chunkBytes + block.index.sizeBytes;
  const samples = Math.max(1, block.meta.stats.numSamples);
  return [...parts, ["all", total] as const].map(([name, bytes]) => [
    name,
    String(bytes),
    percent(bytes / total),
    (bytes / samples).toFixed(3),
  ]);
}

interface Counted {
  readonly text: string;
  readonly count: number;
}

async function largestLabels(
  { header }: Block,
  top: number,
): Promise<{ names: Counted[]; pairs: Counted[] }> {
  const names = header.postings
    .names()
    .map((name) => ({ text: name, count: header.postings.valueCount(name) }));
  let pairs: Counted[] = [];
  for (const { text: name } of names) {
    for await (const batch of header.postings.values(name)) {
      const counted = batch.map(({ value, seriesCount }) => ({
        text: `${name}="${value}"`,
        count: seriesCount,
      }));
      pairs = largest([...pairs, ...counted], top);
    }
  }
  return { names: largest(names, top), pairs };
}

function largest(all: readonly Counted[], count: number): Counted[] {
  return all.toSorted((a, b) => b.count - a.count).slice(0, count);
}
