import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { CallMetrics } from "../metrics.ts";
import type { Peer } from "./peer-error.ts";
import { failureOf, withPeer } from "./responses.ts";
import type { RpcResponse } from "./rpc-connection.ts";

export interface CallObserver {
  readonly peer: Peer;
  readonly clock: Clock;
  readonly metrics: CallMetrics;
}

/**
 * Makes a call and records its duration by outcome. A failure becomes an OpError that names the
 * peer.
 */
export async function observedCall<Response extends RpcResponse, Result>(
  { peer, clock, metrics }: CallObserver,
  operation: string,
  call: () => Promise<Response>,
  decode: (response: Response) => Result | Promise<Result>,
): Promise<Result> {
  const startMs = clock.monotonicMs();
  let outcome = "error";
  try {
    const response = await call();
    const status = response.kind === "series" ? 200 : response.status;
    outcome = `${Math.trunc(status / 100)}xx`;
    if (response.kind === "bytes" && status >= 300) throw failureOf(peer, response);
    return await decode(response);
  } catch (error) {
    if (error instanceof OpError && error.code === "canceled") outcome = "cancel";
    throw withPeer(error, peer);
  } finally {
    metrics.observe(operation, outcome, clock.monotonicMs() - startMs);
  }
}
