/** Turns an RPC response into its payload or an error. */

import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { decodeFailure } from "./messages.ts";
import { malformedResponse, type Peer, remoteError } from "./peer-error.ts";
import type { RpcResponse } from "./rpc-connection.ts";

export function bodyOf(response: RpcResponse): Buffer {
  if (response.kind === "bytes" && response.status === 200) return response.body;
  throw new OpError("rpc-malformed-answer", "unexpected response type");
}

export function* seriesInSteps(response: RpcResponse): Work<EncodedSeriesSet> {
  if (response.kind !== "series") {
    throw new OpError("rpc-malformed-answer", "expected series, got another response type");
  }
  const result = yield* response.receiver.finishInSteps();
  if (result.kind === "set") return result.set;
  throw new OpError("rpc-malformed-answer", `the series set is malformed: ${result.message}`);
}

export function failureOf(
  peer: Peer,
  response: { readonly status: number; readonly body: Buffer },
): OpError {
  const failure = decodeFailure(response.body);
  if (failure !== undefined) return remoteError(peer, failure);
  return malformedResponse(
    peer,
    `it responded with status ${response.status}, but not in the RPC protocol`,
  );
}

/** Adds the peer to a decoder's error. */
export function withPeer(error: unknown, peer: Peer): unknown {
  const isOurs = error instanceof OpError && error.code === "rpc-malformed-answer";
  return isOurs && error.data["instance"] === undefined
    ? malformedResponse(peer, error.message)
    : error;
}

/** Empty, which is not valid JSON, if there was none. */
export function preambleOf({ preamble }: RpcResponse): Buffer {
  return preamble ?? Buffer.alloc(0);
}
