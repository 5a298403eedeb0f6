/** Opens a connection to a member that is encrypted with the cluster's key (docs/internals/rpc.md#encryption). */
import type { Clock } from "../../base/clock.ts";
import { openTcp } from "../../sys/open-tcp.ts";
import { pskHandshake } from "../../sys/psk-tls.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Socket } from "./outbox.ts";
import { handshakeFailure, isClearTextReply, type Peer, unreachable } from "./peer-error.ts";

export type DialOptions = Pick<
  RpcClientOptions,
  "clearText" | "connectTimeoutMs" | "readTimeoutMs"
> & { readonly key: Uint8Array };

/** Undefined if the client uses certificates or has no key. */
export function dialOptions(options: RpcClientOptions): DialOptions | undefined {
  const { key, tls } = options;
  return key === undefined || tls !== undefined ? undefined : { ...options, key };
}

/** Rejects with an OpError. */
export async function dial(
  peer: Peer,
  { key, clearText, connectTimeoutMs, readTimeoutMs }: DialOptions,
  clock: Clock,
  signal: AbortSignal,
): Promise<Socket> {
  const within = async <Result>(
    timeoutMs: number,
    step: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> => {
    const deadline = new AbortController();
    const timer = clock.after(timeoutMs, () => deadline.abort());
    try {
      return await step(AbortSignal.any([signal, deadline.signal]));
    } catch (error) {
      throw deadline.signal.aborted ? unreachable(peer, CONNECT_TIMEOUT) : error;
    } finally {
      timer.cancel();
    }
  };
  const open = (): Promise<Socket> =>
    within(connectTimeoutMs, (ended) => openTcp(peer.address, ended));
  try {
    const socket = await open();
    // The kernel accepts a connection at once, but a busy member takes as long for the handshake as for a call.
    return await within(readTimeoutMs, (ended) => pskHandshake(socket, key, ended));
  } catch (error) {
    // Only an answer in plain HTTP leads to clear text. A timeout or a reset never does.
    if (!isClearTextReply(error) || (await clearText?.isNeeded()) !== true) {
      throw handshakeFailure(peer, error);
    }
  }
  const socket = await open().catch((error: unknown) => {
    throw unreachable(peer, error);
  });
  clearText?.closeWhenUnneeded(socket);
  return socket;
}

export const CONNECT_TIMEOUT = Object.assign(new Error("connection timed out"), {
  code: "UND_ERR_CONNECT_TIMEOUT",
});
