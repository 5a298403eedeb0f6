/** The calls by which members ask for each other's status. They have no tenant header. */
import * as z from "zod";
import type { Calls, RequestCodec } from "../http/call.ts";
import { jsonResponse, NO_ARGUMENTS } from "../http/codecs.ts";
import { parsed } from "../http/messages.ts";
import type { SenderProgress } from "../sender-progress.ts";

export interface MemberStatus {
  time(): Promise<z.infer<typeof clockResponse>>;
  /** Undefined: of all tenants. */
  rejections(tenant: string | undefined): Promise<RejectionsResponse>;
}

export interface Senders {
  senders(tenant: string): Promise<SenderProgress | undefined>;
}

const LIMITS = { timeoutMs: 2_000, responseMaxBytes: 4 * 2 ** 20 };

const clockResponse = z.object({ nowMs: z.number(), processId: z.string().optional() });

const rejectionsResponse = z.object({
  nowMs: z.number(),
  /** Older entries that were left out. */
  omitted: z.number(),
  rejections: z.array(
    z.object({
      tenant: z.string(),
      reason: z.string(),
      pushes: z.number(),
      samples: z.number(),
      firstMs: z.number(),
      lastMs: z.number(),
      message: z.string(),
      series: z.string(),
    }),
  ),
  /** Is present if one tenant was asked for, and its pushes have failed lately. */
  failures: z.object({ firstAgoMs: z.number(), lastAgoMs: z.number() }).optional(),
});

export type RejectionsResponse = z.infer<typeof rejectionsResponse>;

/** Release 0.5.0 uses the key `progress` for other fields. Each release takes the other's answer as "nothing is known". */
const sendersResponse = z.object({
  stored: z.object({ sentMs: z.number(), idleMs: z.number() }).optional(),
});

function tenantInBody<Tenant>(schema: z.ZodType<{ tenant?: Tenant }>): RequestCodec<[Tenant]> {
  return {
    forTenant: false,
    encode: ([tenant]) => ({ body: JSON.stringify({ tenant }) }),
    decode: ({ body }) => [parsed("request", schema, body).tenant as Tenant],
  };
}

export const STATUS_CALLS: Calls<MemberStatus> = {
  time: {
    path: "clock",
    operation: "/muninn.Member/Clock",
    ...LIMITS,
    request: NO_ARGUMENTS,
    response: jsonResponse(clockResponse),
  },
  rejections: {
    path: "distributor/rejections",
    operation: "/muninn.Distributor/Rejections",
    ...LIMITS,
    request: tenantInBody(z.object({ tenant: z.string().optional() })),
    response: jsonResponse(rejectionsResponse),
  },
};

export const SENDERS_CALLS: Calls<Senders> = {
  senders: {
    path: "ingester/senders",
    operation: "/muninn.Ingester/Senders",
    ...LIMITS,
    request: tenantInBody(z.object({ tenant: z.string() })),
    response: jsonResponse<SenderProgress | undefined>(
      sendersResponse.transform(({ stored }) => stored),
      (stored) => ({ stored }),
    ),
  },
};
