/** The call with which a compactor has an ingester apply series deletions. */
import * as z from "zod";
import type { Calls } from "../http/call.ts";
import { jsonRequest, jsonResponse } from "../http/codecs.ts";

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
