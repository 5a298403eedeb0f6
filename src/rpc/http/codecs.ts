/** The requests and responses that most calls have. */
import type * as z from "zod";
import type { RequestCodec, ResponseCodec } from "./call.ts";
import { parsed } from "./messages.ts";
import { responseJson } from "./response-json.ts";
import { bodyOf } from "./responses.ts";

/** A method may leave the signal out; the server always has one. */
type Cancellable<Args extends unknown[]> = RequestCodec<
  [...Args, signal?: AbortSignal | undefined],
  [...Args, signal: AbortSignal]
>;

/** For `method(tenant, request, signal?)`. The schema must undo what `toJson` does. */
export function jsonRequest<Request>(
  schema: z.ZodType<Request>,
  toJson: (request: Request) => unknown = (request) => request,
): Cancellable<[tenant: string, request: Request]> {
  return {
    forTenant: true,
    encode: ([tenant, request, signal]) => ({
      tenant,
      body: JSON.stringify(toJson(request)),
      signal,
    }),
    decode: ({ tenant, body, signal }) => [tenant, parsed("request", schema, body), signal],
  };
}

/** For `method(tenant, signal?)`. */
export const TENANT_ONLY: Cancellable<[tenant: string]> = {
  forTenant: true,
  encode: ([tenant, signal]) => ({ tenant, body: "{}", signal }),
  decode: ({ tenant, signal }) => [tenant, signal],
};

/** For `method(signal?)`. */
export const NO_ARGUMENTS: Cancellable<[]> = {
  forTenant: false,
  encode: ([signal]) => ({ body: "{}", signal }),
  decode: ({ signal }) => [signal],
};

/** The schema must undo what `toJson` does. */
export function jsonResponse<Result>(
  schema: z.ZodType<Result>,
  toJson: (result: Result) => unknown = (result) => result,
): ResponseCodec<Result> {
  return {
    format: "json",
    encode: (result) => ({ kind: "json", text: responseJson(toJson(result)) }),
    decode: (response) => parsed("response", schema, bodyOf(response)),
  };
}

export const NO_CONTENT: ResponseCodec<void> = {
  format: "json",
  encode: () => ({ kind: "done" }),
  decode: () => undefined,
};
