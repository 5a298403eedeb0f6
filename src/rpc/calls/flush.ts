/** The call by which one ingester has another flush. */
import * as z from "zod";
import type { Calls } from "../http/call.ts";
import { NO_CONTENT } from "../http/codecs.ts";
import { parsed } from "../http/messages.ts";

export interface Flusher {
  /** Uploads all samples of these tenants, or of all if none is given. */
  flush(tenants: readonly string[]): Promise<void>;
}

/** The public route that makes this call to every ingester. */
export const FLUSH_ALL_PATH = "/ingester/flush-all";
/** The ingester goes on after a timeout, so a second request has less to do. */
export const FLUSH_TIMEOUT_MS: number = 30 * 60_000;

const request = z.object({ tenants: z.array(z.string()) });

export const FLUSH_CALLS: Calls<Flusher> = {
  flush: {
    path: "ingester/flush",
    operation: "/muninn.Ingester/Flush",
    timeoutMs: FLUSH_TIMEOUT_MS,
    request: {
      forTenant: false,
      encode: ([tenants]) => ({ body: JSON.stringify({ tenants }) }),
      decode: ({ body }) => [parsed("request", request, body).tenants],
    },
    response: NO_CONTENT,
  },
};
