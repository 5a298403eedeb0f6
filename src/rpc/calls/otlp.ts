/** Distributors make these calls to each other for OTLP requests. */
import * as z from "zod";
import type { Calls } from "../http/call.ts";
import { jsonRequest, jsonResponse, NO_CONTENT } from "../http/codecs.ts";
import { parsed } from "../http/messages.ts";

/** A distributor tells the others which names it has ended, so that they notice a process that returns to one (decision 0033). */
export interface EndedNames {
  ended(tenant: string, names: string[], signal?: AbortSignal): Promise<void>;
}

export function endedNamesCalls(timeoutMs: number): Calls<EndedNames> {
  return {
    ended: {
      path: "distributor/otlp-ended",
      operation: "/muninn.Distributor/OtlpEnded",
      timeoutMs,
      responseMaxBytes: 2 ** 10,
      request: jsonRequest(z.array(z.string().max(64))),
      response: NO_CONTENT,
    },
  };
}

/** While distributors of release 0.5.0 run, one of them stores a tenant's OTLP requests, and the others pass them on. */
export interface OtlpOwner {
  export(request: ForwardedExport, signal?: AbortSignal): Promise<ExportResult>;
}

const exportHead = z.object({
  encoding: z.enum(["protobuf", "json"]),
  compression: z.enum(["identity", "gzip", "zstd", "lz4"]),
});

/** A request as its client sent it. */
export interface ForwardedExport extends z.infer<typeof exportHead> {
  readonly tenant: string;
  readonly bytes: Buffer;
}

const exportResult = z.object({
  /** Of a partial success. `data` is that of an OpError. */
  loss: z
    .object({ points: z.number(), message: z.string(), data: z.record(z.string(), z.unknown()) })
    .optional(),
});

export type ExportResult = z.infer<typeof exportResult>;

export function otlpCalls(timeoutMs: number): Calls<OtlpOwner> {
  return {
    export: {
      path: "distributor/otlp",
      operation: "/muninn.Distributor/Otlp",
      timeoutMs,
      responseMaxBytes: 2 ** 20,
      request: {
        forTenant: true,
        encode: ([{ tenant, bytes, encoding, compression }, signal]) => {
          const head = Buffer.from(`${JSON.stringify({ encoding, compression })}\n`);
          return { tenant, body: Buffer.concat([head, bytes]), signal };
        },
        decode: ({ tenant, body, signal }) => {
          const start = body.indexOf("\n") + 1;
          const head = parsed("request", exportHead, body.subarray(0, start));
          return [{ ...head, tenant, bytes: body.subarray(start) }, signal];
        },
      },
      response: jsonResponse(exportResult),
    },
  };
}
