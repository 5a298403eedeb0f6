/** The planner's part for a tenant that is being deleted. */
import { timeText } from "../../base/time-text.ts";
import type { TenantListing } from "../../blocks/block-listing.ts";
import type { CompactorOptions } from "../options.ts";
import type { TenantAction } from "./actions.ts";
import type { Times } from "./clock-check.ts";
import type { Dated } from "./mark-ages.ts";
import { type DeletionPlan, isOfTheFuture, sizeOf, startupHold } from "./planner.ts";
import type { StoredTenantDeletion } from "./tenant-mark.ts";

export interface TenantDeletionPlan extends Pick<DeletionPlan, "pending" | "pauseReasons"> {
  readonly action?: TenantAction;
}

export function planTenantDeletion(
  mark: Dated<StoredTenantDeletion> | "unreadable",
  listing: TenantListing,
  options: CompactorOptions,
  times: Times,
): TenantDeletionPlan {
  if (mark === "unreadable") {
    const message =
      "markers/tenant-deletion-mark.json is corrupt: request the deletion again, or remove the mark with muninn tool bucket restore";
    return { pending: [], pauseReasons: [{ reason: "tenant-mark", message }] };
  }
  const { requestedAtMs, finishedAtMs, modifiedMs } = mark;
  const evidence = `the deletion of the tenant was requested at ${timeText(requestedAtMs)}`;
  const blocks = [...listing.blocks.values()];
  const isPurged = finishedAtMs !== undefined && mark.isPurging !== true;
  const isOver = isPurged && blocks.length === 0;
  let delayMs = isOver ? options.tenantCleanupDelayMs : 0;
  // A tenant without blocks has its delay too: ingesters and rulers have the rest.
  if (mark.isPurging !== true && !isOver) delayMs = options.deletionDelayMs;
  const isAhead =
    times.pauseReason === undefined && isOfTheFuture({ timeMs: 0, modifiedMs }, times);
  const isBackdated = times.pauseReason === undefined && mark.isBackdated === true;
  // Blocks from after a purge have had no delay. The mark may be an old one from a backup, and the tenant ID reused.
  const hasLateBlocks = isPurged && blocks.length > 0;
  const isMisdated = (isAhead || isBackdated) && finishedAtMs === undefined;
  if (isMisdated || (hasLateBlocks && times.pauseReason === undefined)) {
    return {
      action: {
        kind: "renew-tenant-mark",
        requestedAtMs,
        evidence,
        ...(hasLateBlocks && { finishedAtMs }),
      },
      pending: [],
      pauseReasons: [],
    };
  }
  // A purge writes the mark again too.
  const dueAtMs = isAhead ? 0 : modifiedMs + delayMs;
  const heldBy = times.pauseReason ?? startupHold(options, times);
  if (heldBy === undefined && dueAtMs <= (times.bucketNowMs ?? 0)) {
    const action: TenantAction =
      isOver && !isAhead
        ? { kind: "release-tenant", requestedAtMs, evidence }
        : {
            kind: "purge-tenant",
            requestedAtMs,
            evidence,
            blocks: [...listing.blocks.keys()],
            brokenLinks: listing.brokenKeys,
          };
    return { action, pending: [], pauseReasons: [] };
  }
  const common = {
    reason: "tenant-deleted",
    evidence,
    dueAtMs,
    ...(heldBy && { heldBy }),
  } as const;
  return {
    pending: blocks.map((block) => ({ ...common, ulid: block.ulid, sizeBytes: sizeOf(block) })),
    pauseReasons:
      times.pauseReason === undefined ? [] : [{ reason: "clock", message: times.pauseReason }],
  };
}
