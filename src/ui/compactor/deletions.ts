/** What waits for deletion, why deletion is paused, and what is not ours. */
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatNumberOf,
  formatSome,
  formatTime,
  rfc3339,
} from "../format.ts";
import { type Html, html } from "../html.ts";
import type { Verdict } from "../verdict.ts";
import type {
  PauseReasonView,
  PendingDeletionView,
  TenantDeletionsView,
} from "./compactor-source.ts";

const ROWS_MAX = 200;
const FACTS_MAX = 5;

const ADVICE: Readonly<Record<string, string>> = {
  clock:
    "Correct the clock of this machine or of the object store. Deletion resumes by itself, at most an hour later.",
  settings:
    "Correct the runtime file or the bucket, as named above. Retention then resumes by itself.",
  "series-deletions":
    "Abandon and repeat a request that is dated in the future. Restore or delete the unreadable object that is named above, and no other; deleting series-deletions.json abandons all pending requests.",
  "tenant-mark":
    "Request the tenant's deletion again, or remove the mark with muninn tool bucket restore.",
  block:
    "Restore the block's meta.json or mark. If it can go, run muninn tool bucket mark --as=deletion. For a broken symbolic link, restore its target or remove the link instead.",
  labels:
    "Give these blocks the same external labels in meta.json; compaction and series deletions wait for that. Mark one for deletion instead only if corrected blocks have all of its samples.",
  successor:
    "Deletion resumes by itself once a cleanup has read the block. If a read error lasts, run muninn tool bucket mark --as=no-compact on that block, which restores those that it replaced.",
  restore:
    "Queries may lack the samples of these blocks. Delete what should stay deleted with delete_series, then remove the tombstones file or deletion mark that is named above. The next cleanup restores the blocks.",
  "no-compact":
    "Queries hide the samples meanwhile. Check the block with muninn tool bucket verify --deep, and remove its no-compact mark if it is intact.",
  ingester:
    "Queries hide the samples meanwhile. Start that ingester, upgrade it, or forget it on the ring page if it is gone for good.",
};

/** Undefined: nothing is paused. */
export function pausedVerdict(tenants: readonly TenantDeletionsView[]): Verdict | undefined {
  const pauseReasons = tenants.flatMap(({ tenant, pauseReasons: all }) =>
    all.map((pauseReason) => ({ ...pauseReason, tenant })),
  );
  if (pauseReasons.length === 0) return undefined;
  const facts = [...Map.groupBy(pauseReasons, ({ message }) => message)].map(
    ([message, same]) => `${formatSome(same.map(({ tenant }) => tenant))}: ${message}.`,
  );
  const count = new Set(pauseReasons.map(({ tenant }) => tenant)).size;
  return {
    tone: "warn",
    title: `Deletion is paused for data of ${formatNumberOf(count, "tenant", "tenants")}`,
    facts: facts.slice(0, FACTS_MAX),
    advice: [...new Set(pauseReasons.flatMap(({ reason }) => ADVICE[reason] ?? []))],
  };
}

export function deletionsJson(tenants: readonly TenantDeletionsView[]): object[] {
  return tenants.map(
    ({ tenant, pendingCount, pendingBytes, nextDueMs, pauseReasons, foreign }) => ({
      tenant,
      pending_blocks: pendingCount,
      pending_bytes: pendingBytes,
      ...(nextDueMs !== undefined && { next_due: rfc3339(nextDueMs) }),
      paused: pauseReasons,
      unrecognised: foreign,
    }),
  );
}

export function deletionsSections(
  tenants: readonly TenantDeletionsView[],
  nowMs: number,
  hrefOf: (tenant: string) => string,
): Html {
  const pending = tenants
    .filter(({ pendingCount }) => pendingCount > 0)
    .sort((left, right) => right.pendingBytes - left.pendingBytes);
  const foreign = tenants.flatMap((tenant) => tenant.foreign);
  const row = ({
    tenant,
    pendingCount,
    pendingBytes,
    nextDueMs = 0,
    pauseReasons,
  }: TenantDeletionsView): Html =>
    html`<tr data-key="${tenant}"><td><a href="${hrefOf(tenant)}#pending">${tenant}</a></td><td class="number">${formatCount(pendingCount)}</td><td class="number">${formatBytes(pendingBytes)}</td><td class="number">${pauseReasons.length > 0 ? html`<span class="warn">paused</span>` : dueText(nextDueMs, nowMs)}</td></tr>
`;
  return html`${
    pending.length === 0
      ? undefined
      : html`<section data-key="pending"><h2>Pending deletions</h2><p class="soft">Of the tenants that this compactor cleans up, as of their last cleanup.</p><div class="scroll"><table>
<thead><tr><th>Tenant</th><th class="number">Blocks</th><th class="number">Size</th><th class="number">First deletion</th></tr></thead>
<tbody>${pending.slice(0, ROWS_MAX).map(row)}</tbody></table></div>${more(pending.length)}</section>`
  }
${foreign.length === 0 ? undefined : html`<section class="notice" data-key="foreign"><b>Not recognised, and left alone:</b> ${formatSome(foreign)}</section>`}`;
}

export function pendingJson(pending: readonly PendingDeletionView[]): object[] {
  return pending.map(({ ulid, reason, evidence, sizeBytes, dueAtMs, heldBy }) => ({
    block: ulid,
    reason,
    evidence,
    size_bytes: sizeBytes,
    due: rfc3339(dueAtMs),
    ...(heldBy !== undefined && { held_by: heldBy }),
  }));
}

export function pauseNotices(pauseReasons: readonly PauseReasonView[]): Html[] {
  return pauseReasons
    .slice(0, FACTS_MAX)
    .map(
      ({ reason, message }) =>
        html`<section class="notice" data-key="paused ${message}"><b>Deletion is paused:</b> ${message}. ${ADVICE[reason]}</section>`,
    );
}

/** Blocks that take samples with them come before those that were only merged. */
export function pendingTable(
  tenant: string,
  pending: readonly PendingDeletionView[],
  nowMs: number,
): Html | undefined {
  if (pending.length === 0) return undefined;
  const sorted = pending.toSorted(
    (left, right) =>
      Number(left.reason === "replaced") - Number(right.reason === "replaced") ||
      left.dueAtMs - right.dueAtMs,
  );
  const row = ({ ulid, reason, evidence, sizeBytes, dueAtMs, heldBy }: PendingDeletionView): Html =>
    html`<tr data-key="${ulid}"><td class="ulid">${ulid}</td><td class="long"><b>${reason}</b> <span class="soft">${evidence}</span></td><td class="number detail">${formatBytes(sizeBytes)}</td><td class="number" title="${heldBy ?? formatTime(dueAtMs)}">${heldBy === undefined ? dueText(dueAtMs, nowMs) : html`<span class="warn">paused</span>`}</td></tr>
`;
  return html`<section id="pending" data-key="pending"><h2>Pending deletions</h2>
<p>Until its time a block can be brought back: correct the retention rule, or run <code>muninn tool bucket restore ${tenant}</code>. For deleted series, run the command of their request instead.</p><div class="scroll"><table>
<thead><tr><th>Block</th><th>Reason</th><th class="number detail">Size</th><th class="number">Deleted</th></tr></thead>
<tbody>${sorted.slice(0, ROWS_MAX).map(row)}</tbody></table></div>${more(pending.length)}</section>`;
}

function dueText(dueAtMs: number, nowMs: number): string {
  return dueAtMs <= nowMs ? "in the next cleanup" : `in ${formatDuration(dueAtMs - nowMs)}`;
}

function more(count: number): Html | undefined {
  if (count <= ROWS_MAX) return undefined;
  return html`<p class="soft">and ${formatCount(count - ROWS_MAX)} more; request with <code>Accept: application/json</code> for all.</p>`;
}
