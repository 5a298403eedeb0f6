/** The call with which a distributor asks a tenant's owner which rows would merge series (docs/internals/formats/origin-claims.md). */
import type { Calls } from "../http/call.ts";
import { malformed } from "../http/messages.ts";
import { bodyOf } from "../http/responses.ts";

/** A claim stands for a row. It is this many f64, with the fields below. */
export const CLAIM_FIELDS = 7;
/** The first three u32 of the series id follow each other. */
export const CLAIM_ID = 0;
export const CLAIM_ORIGIN = 3;
/** These span the row's samples other than stale markers. They are Infinity and -Infinity if it has none. */
export const CLAIM_FIRST_MS = 4;
export const CLAIM_LAST_MS = 5;
/** It is 1 if the row's newest sample is a stale marker. */
export const CLAIM_ENDS = 6;

/** The response has one of these bytes for each claim. */
export const STORE = 0;
export const REFUSE = 1;
/** The row has only stale markers, of an origin that does not write the series. */
export const SKIP = 2;

export interface OriginJudge {
  judge(tenant: string, claims: Float64Array): Promise<Uint8Array>;
}

export function originCalls(timeoutMs: number): Calls<OriginJudge> {
  return {
    judge: {
      path: "distributor/origins",
      operation: "/muninn.Distributor/Origins",
      timeoutMs,
      responseMaxBytes: 2 ** 20,
      request: {
        forTenant: true,
        encode: ([tenant, { buffer, byteOffset, byteLength }]) => ({
          tenant,
          body: new Uint8Array(buffer, byteOffset, byteLength),
        }),
        decode: ({ tenant, body }) => {
          if (body.length % (8 * CLAIM_FIELDS) !== 0)
            throw malformed("request", "a claim is cut off");
          // The copy is aligned.
          return [tenant, new Float64Array(new Uint8Array(body).buffer)];
        },
      },
      response: {
        format: "bytes",
        encode: (bytes) => ({ kind: "bytes", bytes, preamble: "" }),
        decode: (response, _budget, [, claims]) => {
          const verdicts = bodyOf(response);
          if (verdicts.length * CLAIM_FIELDS === claims.length) return verdicts;
          throw malformed("response", "it does not have one verdict for each claim");
        },
      },
    },
  };
}
