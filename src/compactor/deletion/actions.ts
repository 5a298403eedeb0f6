/** What the planner decides and the executor does. */
import type { ListedBlock } from "../../blocks/block-listing.ts";
import type { DeletionMark, MarkCause } from "../../blocks/deletion-mark.ts";
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import type { NoCompactReason } from "../../blocks/marks.ts";

interface OnBlock {
  readonly ulid: string;
  /** The facts that justify the action, for the log, the page and the mark's `details`. */
  readonly evidence: string;
}

export interface MarkAction extends OnBlock {
  readonly kind: "mark";
  readonly cause: MarkCause;
  /** The label of `cortex_compactor_blocks_marked_for_deletion_total`. Absent: not counted. */
  readonly countsAs?: "compaction" | "retention" | "superseded" | "partial";
  /** The successor or coarser copy, if no job has just verified it. It may be corrupt, so it is read before the mark is set. */
  readonly unverified?: string;
}

export interface UnmarkAction extends OnBlock {
  readonly kind: "unmark";
  readonly reason: MarkCause["reason"];
}

export interface DeleteAction extends OnBlock {
  readonly kind: "delete";
  readonly listed: ListedBlock;
  /** Nothing is deleted unless the block still has this mark. */
  readonly mark: DeletionMark;
  /** Blocks that must be gone first, because their marks name this one as a successor. */
  readonly after: readonly string[];
  /** Its successors, or the coarser copy in whose favour it expired. They are read first. */
  readonly restsOn: readonly string[];
}

/** Brings a block's marks in line with the block and with each other. */
export type RepairAction =
  /** Stores a mark beside the block, which starts its delay again: it is only in `markers/`, or backdated. */
  | (Omit<DeleteAction, "kind" | "after" | "restsOn"> & { readonly kind: "copy-mark" })
  | (OnBlock & { readonly kind: "remove-stray-mark" })
  | (OnBlock & { readonly kind: "allow-compaction" });

export type BlockAction = MarkAction | UnmarkAction | DeleteAction;

export type TenantAction = { readonly requestedAtMs: number; readonly evidence: string } & (
  | { readonly kind: "mark-tenant" | "unmark-tenant" }
  /** `finishedAtMs`: of a complete purge, after which more blocks have come. */
  | { readonly kind: "renew-tenant-mark"; readonly finishedAtMs?: number }
  /** Deletes these blocks and our other objects, except the tenant's mark. */
  | {
      readonly kind: "purge-tenant";
      readonly blocks: readonly string[];
      /** Keys of links through which a block would return with its volume. */
      readonly brokenLinks: readonly string[];
    }
  /** Deletes the marks, after which the tenant ID can be used again. */
  | { readonly kind: "release-tenant" }
);

export type Action =
  | BlockAction
  | RepairAction
  | TenantAction
  | (OnBlock & {
      readonly kind: "no-compact";
      readonly reason: NoCompactReason;
      readonly sizes?: string;
    })
  | (OnBlock & { readonly kind: "no-downsample" })
  | (OnBlock & { readonly kind: "allow-downsampling" })
  /** Deletes what a migrated block left in the tenant's own folder. */
  | (OnBlock & { readonly kind: "delete-old-copy" })
  /** Deletes the state and marks of a block upload, and with `hasData` its files too. */
  | (OnBlock & { readonly kind: "clear-upload"; readonly hasData: boolean })
  /** Deletes the state of a block upload that is complete. */
  | (OnBlock & { readonly kind: "end-upload" })
  /** Deletes the tenant's record of metric usage if it was last written before this time. */
  | { readonly kind: "expire-usage"; readonly beforeMs: number }
  /** Deletes an object of a month of usage that is no longer kept. */
  | { readonly kind: "expire-metering"; readonly key: string }
  /** Deletes a closed disk record, unless it has been written since this time. */
  | { readonly kind: "expire-disk-record"; readonly key: string; readonly modifiedMs: number }
  /** For those that are dated in the future (misdated.ts). */
  | { readonly kind: "redate-deletions"; readonly deletions: readonly SeriesDeletion[] }
  | {
      readonly kind: "finish-deletions";
      readonly deletions: readonly SeriesDeletion[];
      readonly endedAtMs: number;
    };

export const PAUSE_KINDS = [
  "clock",
  "settings",
  "series-deletions",
  "tenant-mark",
  "block",
  "labels",
  "successor",
  "restore",
  "no-compact",
  "ingester",
  "rules",
] as const;

/** Why something is kept that might otherwise be destroyed. */
export interface PauseReason {
  readonly reason: (typeof PAUSE_KINDS)[number];
  readonly message: string;
}

/** A block that is marked, or is about to be. */
export interface PendingDeletion extends OnBlock {
  readonly reason: MarkCause["reason"] | "tenant-deleted";
  readonly sizeBytes: number;
  /** The earliest time of its deletion. */
  readonly dueAtMs: number;
  /** Why that time does not hold. */
  readonly heldBy?: string;
}
