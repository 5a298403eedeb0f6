/** Runs the codecs of a call's declaration without a connection. */
import assert from "node:assert/strict";
import { finish } from "../../src/base/work.ts";
import type { Call, ResponseCodec } from "../../src/rpc/http/call.ts";
import { encodeListResponse } from "../../src/rpc/http/list-response.ts";
import type { BytesResponse } from "../../src/rpc/http/rpc-connection.ts";

export const { signal } = new AbortController();

export function requestBody<Args extends unknown[]>(
  { request }: Pick<Call<Args>, "request">,
  ...args: NoInfer<Args>
): Buffer {
  return Buffer.from(request.encode(args, { instanceId: "a", address: "" }).body);
}

/** With the tenant "t". */
export function receivedArguments<Args extends unknown[]>(
  { request }: Pick<Call<Args>, "request">,
  body: Buffer,
) {
  return request.decode({ tenant: "t", body, signal });
}

export function responseOf(body: Buffer | string, preamble = ""): BytesResponse {
  return { kind: "bytes", status: 200, body: Buffer.from(body), preamble: Buffer.from(preamble) };
}

/** What the caller receives for the result. */
export function sentResponse<Result, Args>(
  { response }: { response: ResponseCodec<Result, Args> },
  result: NoInfer<Result>,
  args?: NoInfer<Args>,
): BytesResponse {
  const sent = response.encode(result, args as Args);
  if (sent.kind === "done") return { ...responseOf(""), status: 204 };
  if (sent.kind === "json") return responseOf(sent.text);
  if (sent.kind === "list") return responseOf(Buffer.concat(finish(encodeListResponse(sent))));
  assert.ok(sent.kind === "bytes");
  return responseOf(Buffer.from(sent.bytes), sent.preamble);
}

/** For decoders that finish at once without a budget. */
export function decoded<Result, Args>(
  { response: codec }: { response: ResponseCodec<Result, Args> },
  response: BytesResponse,
  args?: NoInfer<Args>,
): Result {
  return codec.decode(response, undefined, args as Args) as Result;
}

/** `steps`: how often the decoder yielded. */
export async function decodedInSteps<Result, Args>(
  { response: codec }: { response: ResponseCodec<Result, Args> },
  response: BytesResponse,
  args?: NoInfer<Args>,
) {
  let steps = 0;
  const budget = {
    reserve: () => undefined,
    run: async <Value>(work: Iterator<unknown, Value>) => {
      for (let step = work.next(); ; step = work.next(), steps++) if (step.done) return step.value;
    },
  };
  const result = await codec.decode(response, budget, args as Args);
  return { result, steps };
}
