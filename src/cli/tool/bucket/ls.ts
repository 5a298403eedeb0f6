/** `muninn tool bucket ls`: tenants, or the blocks of one. */

import { formatDuration } from "../../../base/duration.ts";
import { timeText } from "../../../base/time-text.ts";
import type { IndexedBlock } from "../../../blocks/bucket-index.ts";
import { NO_COMPACT_MARK_FILE, NO_DOWNSAMPLE_MARK_FILE } from "../../../blocks/layout.ts";
import { listTenants } from "../../../blocks/tenants.ts";
import { formatBytes } from "../../../ui/format.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { age, type Column, harmless, tableLines } from "../table.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import type { Storage } from "./storage.ts";
import { readTenantBlocks, sizeOf, type TenantBlocks } from "./tenant-blocks.ts";

const TENANTS: readonly Column[] = [
  { title: "TENANT" },
  { title: "BLOCKS", align: "right" },
  { title: "FROM" },
  { title: "UNTIL" },
  { title: "SIZE", align: "right" },
  { title: "TO BE DELETED", align: "right" },
  { title: "INCOMPLETE", align: "right" },
  { title: "DAMAGED", align: "right" },
];

const BLOCKS: readonly Column[] = [
  { title: "BLOCK" },
  { title: "FROM" },
  { title: "UNTIL" },
  { title: "RESOLUTION" },
  { title: "LEVEL", align: "right" },
  { title: "SHARD" },
  { title: "SOURCE" },
  { title: "SIZE", align: "right" },
  { title: "MARKS" },
];

export async function ls(
  { bucket }: Storage,
  { tenant, json }: BucketArguments,
  { clock, out, err }: CommandMachine,
): Promise<ExitCode> {
  const nowMs = clock.nowMs();
  const print = (columns: readonly Column[], rows: readonly Row[]): void => {
    if (json)
      out(
        JSON.stringify(
          rows.map((row) => row.json),
          null,
          2,
        ),
      );
    else
      for (const line of tableLines(
        columns,
        rows.map((row) => row.texts),
      ))
        out(line);
  };
  if (tenant !== undefined) {
    const blocks = await readTenantBlocks(bucket, tenant, nowMs);
    print(BLOCKS, blockRows(blocks, nowMs));
    for (const { ulid, message } of blocks.damaged) err(harmless(`Left out ${ulid}: ${message}`));
    return blocks.damaged.length === 0 ? EXIT.ok : EXIT.refused;
  }
  const rows: Row[] = [];
  for (const name of await listTenants(bucket)) {
    rows.push(tenantRow(await readTenantBlocks(bucket, name, nowMs)));
  }
  print(TENANTS, rows);
  return EXIT.ok;
}

interface Row {
  readonly texts: readonly string[];
  readonly json: object;
}

function tenantRow({ tenant, index, listed, partial, damaged }: TenantBlocks): Row {
  const { blocks, deletionMarks } = index;
  const fromMs = blocks.reduce((min, { minTimeMs }) => Math.min(min, minTimeMs), Infinity);
  const untilMs = blocks.reduce((max, { maxTimeMs }) => Math.max(max, maxTimeMs), -Infinity);
  const sizeBytes = [...listed.values()].reduce((sum, block) => sum + sizeOf(block), 0);
  const counts = [deletionMarks.length, partial.length, damaged.length];
  return {
    texts: [
      tenant,
      String(blocks.length),
      minuteText(fromMs),
      minuteText(untilMs),
      formatBytes(sizeBytes),
      ...counts.map(String),
    ],
    json: {
      tenant,
      blocks: blocks.length,
      ...(blocks.length > 0 && { from: isoTime(fromMs), until: isoTime(untilMs) }),
      size_bytes: sizeBytes,
      to_be_deleted: deletionMarks.length,
      incomplete: partial,
      damaged: damaged.map(({ ulid }) => ulid),
    },
  };
}

/** By time, the finer resolution first. */
function blockRows({ index, listed }: TenantBlocks, nowMs: number): Row[] {
  const deletions = new Map(
    index.deletionMarks.map(({ ulid, deletionTimeMs }) => [ulid, deletionTimeMs]),
  );
  const order = (a: IndexedBlock, b: IndexedBlock) =>
    a.minTimeMs - b.minTimeMs || a.resolutionMs - b.resolutionMs;
  return index.blocks.toSorted(order).map((block) => {
    const ofBlock = listed.get(block.ulid);
    const deletionMs = deletions.get(block.ulid);
    const isLeftAlone = ofBlock?.marks.has(NO_COMPACT_MARK_FILE) === true;
    const isNotDownsampled = ofBlock?.marks.has(NO_DOWNSAMPLE_MARK_FILE) === true;
    const marks = [
      ...(deletionMs === undefined ? [] : [`deletion ${age(nowMs - deletionMs)} ago`]),
      ...(isLeftAlone ? ["no-compact"] : []),
      ...(isNotDownsampled ? ["no-downsample"] : []),
      ...(block.tombstones ? ["tombstones"] : []),
      ...(ofBlock?.oldCopy ? ["migrating"] : []),
    ];
    return {
      texts: [
        block.ulid,
        minuteText(block.minTimeMs),
        minuteText(block.maxTimeMs),
        resolutionText(block),
        String(block.compactionLevel),
        block.compactorShardId,
        block.source,
        formatBytes(sizeOf(ofBlock)),
        marks.join(", "),
      ],
      json: {
        block: block.ulid,
        from: isoTime(block.minTimeMs),
        until: isoTime(block.maxTimeMs),
        resolution_ms: block.resolutionMs,
        ...(block.isLossless && { lossless: true }),
        level: block.compactionLevel,
        shard: block.compactorShardId,
        source: block.source,
        labels: block.labels,
        size_bytes: sizeOf(ofBlock),
        ...(deletionMs !== undefined && { marked_for_deletion: isoTime(deletionMs) }),
        no_compact: isLeftAlone,
        ...(isNotDownsampled && { no_downsample: true }),
        ...(block.tombstones && { tombstones: true }),
        ...(ofBlock?.oldCopy && { migrating: true }),
        ...(block.resolutionMs > 0 && { folder: ofBlock?.folder }),
      },
    };
  });
}

/** Blocks begin and end with minutes. */
function minuteText(timeMs: number): string {
  return isoTime(timeMs).slice(0, 16).replace("T", " ");
}

function isoTime(timeMs: number): string {
  return timeText(timeMs, "");
}

function resolutionText({ resolutionMs, isLossless }: IndexedBlock): string {
  if (isLossless) return "lossless";
  return resolutionMs === 0 ? "raw" : formatDuration(resolutionMs);
}
