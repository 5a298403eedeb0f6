/** `muninn tool bucket dry-run`: what a compactor with the given settings would delete or restore. Changes nothing. */
import { listTenants } from "../../../blocks/tenants.ts";
import { pendingLosses } from "../../../compactor/plan/day-copies.ts";
import { isResolutionOver } from "../../../compactor/plan/retention.ts";
import { resolutionOf } from "../../../compactor/plan/stream.ts";
import type { Review, TenantReview } from "../../../compactor/review.ts";
import type { SeriesExpiry } from "../../../tsdb/block/block-meta.ts";
import { formatBytes, rfc3339 } from "../../../ui/format.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { type Column, harmless, some, tableLines } from "../table.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import { review } from "./review.ts";
import type { Storage } from "./storage.ts";
import { sizeOf } from "./tenant-blocks.ts";

const COLUMNS: readonly Column[] = [
  { title: "BLOCK" },
  { title: "ACTION" },
  { title: "SIZE", align: "right" },
  { title: "DELETED FROM" },
  { title: "REASON" },
  { title: "EVIDENCE" },
];

interface Row {
  readonly block: string;
  /** wait: it is marked already. rewrite: it loses some series. downsample: it is marked once its coarser copy exists. */
  readonly action: "mark" | "wait" | "delete" | "restore" | "rewrite" | "downsample";
  readonly size_bytes: number;
  readonly due?: string;
  readonly reason: string;
  readonly evidence: string;
}

export async function dryRun(
  storage: Storage,
  { tenant: only, json }: BucketArguments,
  { clock, out }: CommandMachine,
): Promise<ExitCode> {
  const reports = [];
  for (const tenant of only === undefined ? await listTenants(storage.bucket) : [only]) {
    const found = await review(storage, tenant, clock);
    reports.push({ tenant, blocks: rowsOf(found), notes: notesOf(found) });
  }
  if (json) {
    out(JSON.stringify(reports, null, 2));
    return EXIT.ok;
  }
  for (const { tenant, blocks, notes } of reports) {
    out(`${tenant}: ${blocks.length === 0 ? "nothing to delete" : summary(blocks)}`);
    for (const note of notes) out(`  ${harmless(note)}`);
    const rows = blocks.map((row) => [
      row.block,
      row.action,
      formatBytes(row.size_bytes),
      row.due ?? "",
      row.reason,
      row.evidence,
    ]);
    for (const line of rows.length === 0 ? [] : tableLines(COLUMNS, rows)) out(`  ${line}`);
  }
  if (reports.every(({ blocks }) => blocks.length === 0)) out("Nothing would be deleted.");
  out("This was a dry run: nothing was changed.");
  return EXIT.ok;
}

function summary(rows: readonly Row[]): string {
  const groups = [...Map.groupBy(rows, ({ action }) => action)];
  return groups
    .map(
      ([action, all]) =>
        `${action} ${all.length} (${formatBytes(all.reduce((sum, row) => sum + row.size_bytes, 0))})`,
    )
    .join(", ");
}

function notesOf(found: Review): string[] {
  if (found.kind === "excluded")
    return ["excluded by compactor.enabled_tenants or compactor.disabled_tenants"];
  const foreign = found.kind === "tenant" ? found.inventory.foreign : found.foreign;
  return [
    ...("plan" in found ? found.plan.pauseReasons.map(({ message }) => `paused: ${message}`) : []),
    ...(foreign.length === 0 ? [] : [`not ours, and left alone: ${some(foreign)}`]),
  ];
}

function rowsOf(found: Review): Row[] {
  if (!("plan" in found)) return [];
  const marked = new Set(found.kind === "tenant" ? found.plan.marks.map(({ ulid }) => ulid) : []);
  const pending = found.plan.pending.map(
    ({ ulid, sizeBytes, dueAtMs, reason, evidence, heldBy }): Row => ({
      block: ulid,
      action: marked.has(ulid) ? "mark" : "wait",
      size_bytes: sizeBytes,
      ...(heldBy === undefined && { due: rfc3339(dueAtMs) }),
      reason,
      evidence,
    }),
  );
  if (found.kind === "tenant") return [...pending, ...tenantRows(found)];
  const { action } = found.plan;
  if (action?.kind !== "purge-tenant") return pending;
  return found.blocks.map((block) => ({
    block: block.ulid,
    action: "delete",
    size_bytes: sizeOf(block),
    reason: "tenant-deleted",
    evidence: action.evidence,
  }));
}

function tenantRows({ inventory, plan, times: { nowMs } }: TenantReview): Row[] {
  const row = (block: string, action: Row["action"], reason: string, evidence: string): Row => ({
    block,
    action,
    size_bytes: sizeOf(inventory.listed.get(block)),
    reason,
    evidence,
  });
  const { policy } = plan;
  const marked = new Set([...inventory.markedForDeletion, ...plan.marks.map(({ ulid }) => ulid)]);
  const later = inventory.metas.flatMap((block) => {
    if (marked.has(block.ulid)) return [];
    if (
      !policy.isExpiryPaused &&
      isResolutionOver(block, policy.retention, nowMs)(resolutionOf(block))
    ) {
      return [
        row(
          block.ulid,
          "downsample",
          "retention",
          "the period of its resolution is over; it is marked once a coarser copy exists",
        ),
      ];
    }
    const lost = pendingLosses(block, policy, nowMs);
    return [
      ...policy.deletions
        .filter(({ id }) => lost.deletions.includes(id))
        .map(({ id, selectors }) =>
          row(block.ulid, "rewrite", "series-deletion", `without ${selectors.join(", ")} (${id})`),
        ),
      ...(lost.expiry
        ? [row(block.ulid, "rewrite", "retention", `without ${expiredText(lost.expiry)}`)]
        : []),
    ];
  });
  return [
    ...plan.deletes.map(({ ulid, mark, evidence }) =>
      row(ulid, "delete", mark.cause.reason, evidence),
    ),
    ...plan.unmarks.map(({ ulid, reason, evidence }) => row(ulid, "restore", reason, evidence)),
    ...later,
  ];
}

function expiredText({ rules, othersExpired }: SeriesExpiry): string {
  const selectors = rules.filter(({ hasExpired }) => hasExpired).map(({ selector }) => selector);
  return [...selectors, ...(othersExpired ? ["series that no rule selects"] : [])].join(", ");
}
