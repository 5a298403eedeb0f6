/** TLS 1.3 in which both ends prove that they have a pre-shared key, and neither has a certificate. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import type { Socket } from "node:net";
import {
  connect,
  createSecureContext,
  createServer,
  type SecureContext,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
} from "node:tls";

/** Every TLS connection begins with this byte, and no HTTP request does. */
export const TLS_FIRST_BYTE = 0x16;

const SETTINGS: SecureContextOptions = {
  minVersion: "TLSv1.3",
  // This is the cheapest cipher of TLS 1.3 on a processor with AES instructions.
  ciphers: "TLS_AES_128_GCM_SHA256",
  // The first message then fits one packet, so a server without TLS reads it whole and answers without a reset.
  ecdhCurve: "X25519",
  // No certificate may stand in for the key.
  ca: [],
};

let clientContext: SecureContext | undefined;

/** The name travels in clear text, and tells the server which of its keys to use. */
function identityOf(key: Uint8Array): string {
  return createHash("sha256").update(key).digest("hex").slice(0, 16);
}

/** The server does not listen: its owner emits "connection" on it. */
export function pskServer(keys: readonly Uint8Array[], handshakeTimeoutMs: number): Server {
  const byIdentity = new Map(keys.map((key) => [identityOf(key), Buffer.from(key)]));
  return createServer({
    ...SETTINGS,
    handshakeTimeout: handshakeTimeoutMs,
    pskCallback: (_socket, identity) => byIdentity.get(identity) ?? null,
  });
}

/** Takes over a connected socket, and closes it on failure. */
export async function pskHandshake(
  socket: Socket,
  key: Uint8Array,
  signal: AbortSignal,
): Promise<TLSSocket> {
  const secure = connect({
    socket,
    secureContext: (clientContext ??= createSecureContext(SETTINGS)),
    pskCallback: () => ({ identity: identityOf(key), psk: Buffer.from(key) }),
    // Node calls this only if the server has shown a certificate instead of using the key.
    checkServerIdentity: () => new Error("the server does not have the key"),
    rejectUnauthorized: true,
  });
  secure.on("error", () => undefined);
  try {
    await once(secure, "secureConnect", { signal });
    return secure;
  } catch (error) {
    secure.destroy();
    throw error;
  }
}
