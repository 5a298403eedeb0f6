/** The calls about series deletions. */
import * as z from "zod";
import type { DeletionChange, SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import type { Calls } from "../http/call.ts";
import { jsonRequest, jsonResponse, NO_CONTENT, TENANT_ONLY } from "../http/codecs.ts";

export interface DeletionConfirmer {
  /** Applies the final requests that the ingester finds in its own bucket. Resolves to those of `ids` that it has applied. */
  confirmDeletions(
    tenant: string,
    ids: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly string[]>;
}

/** The ingester may have to cut its head. It goes on after a timeout, and confirms at the next call. */
export const CONFIRM_TIMEOUT_MS = 30_000;

const ids = z.array(z.string());

export const DELETION_CALLS: Calls<DeletionConfirmer> = {
  confirmDeletions: {
    path: "ingester/confirm-deletions",
    operation: "/muninn.Ingester/ConfirmDeletions",
    timeoutMs: CONFIRM_TIMEOUT_MS,
    request: jsonRequest<readonly string[]>(ids),
    response: jsonResponse<readonly string[]>(ids),
  },
};

/** For distributors without a bucket. */
export interface DeletionLister {
  /** Also the closed ones. */
  pendingDeletions(tenant: string, signal?: AbortSignal): Promise<readonly SeriesDeletion[]>;
  /** Pending and finished ones. */
  deletionHistory(tenant: string, signal?: AbortSignal): Promise<readonly SeriesDeletion[]>;
}

export const SERIES_DELETION = z.object({
  id: z.string(),
  selectors: z.array(z.string()),
  minTimeMs: z.number(),
  maxTimeMs: z.number(),
  requestedAtMs: z.number(),
  isFinal: z.boolean().default(false),
  isClosed: z.boolean().exactOptional(),
});

export const DELETION_LIST_CALLS: Calls<DeletionLister> = {
  pendingDeletions: {
    path: "ingester/pending-deletions",
    operation: "/muninn.Ingester/PendingDeletions",
    timeoutMs: 5_000,
    request: TENANT_ONLY,
    response: jsonResponse<readonly SeriesDeletion[]>(z.array(SERIES_DELETION)),
  },
  deletionHistory: {
    path: "ingester/deletion-history",
    operation: "/muninn.Ingester/DeletionHistory",
    timeoutMs: 5_000,
    request: TENANT_ONLY,
    response: jsonResponse<readonly SeriesDeletion[]>(z.array(SERIES_DELETION)),
  },
};

/** A distributor, as the route that changes a tenant's list calls it. */
export interface DeletionListener {
  deletionsChanged(tenant: string, change: DeletionChange, signal?: AbortSignal): Promise<void>;
}

export const DELETION_CHANGE_CALLS: Calls<DeletionListener> = {
  deletionsChanged: {
    path: "distributor/deletions-changed",
    operation: "/muninn.Distributor/DeletionsChanged",
    // After this, a distributor that is cut off from the caller reads the list again by itself.
    timeoutMs: 5_000,
    request: jsonRequest<DeletionChange>(
      z.object({ added: z.array(SERIES_DELETION).default([]), ended: ids.default([]) }),
    ),
    response: NO_CONTENT,
  },
};
