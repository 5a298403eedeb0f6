/** Transport and protocol errors, as OpErrors that name the peer. */
import { OpError } from "../../base/errors.ts";
import type { Failure } from "./messages.ts";

/** The other end of a connection, as in the ring. */
export interface Peer {
  /** For messages. Absent: an ingester. */
  readonly component?:
    | "member"
    | "ingester"
    | "store-gateway"
    | "querier"
    | "ruler"
    | "sidecar"
    | undefined;
  readonly instanceId: string;
  /** "host:port" */
  readonly address: string;
  /** The expected registration epoch; undefined: any. */
  readonly epochMs?: number | undefined;
  /** Receives the RING_HEADER of each successful response. */
  readonly onRingDigest?: (digest: string | undefined) => void;
}

export function peerName({ component = "ingester", instanceId, address }: Peer): string {
  return `${component} ${instanceId} (${address})`;
}

const CERTIFICATE =
  "its certificate is not accepted: see -ingester.client.tls-ca-path and -ingester.client.tls-server-name";
const NO_TLS =
  "TLS mismatch: -ingester.client.tls-enabled must match its -server.rpc-tls-cert-path";
const CLOSED = "the connection was closed";

/** By the code of Node, OpenSSL or undici. */
const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: CLOSED,
  EPIPE: CLOSED,
  UND_ERR_SOCKET: CLOSED,
  UND_ERR_CLOSED:
    "this client is closed: the member has left the ring, or this process is shutting down",
  UND_ERR_DESTROYED:
    "this client is closed: the member has left the ring, or this process is shutting down",
  ENOTFOUND: "unknown host name",
  EAI_AGAIN: "the host name cannot be resolved at the moment",
  ETIMEDOUT: "connection timed out",
  UND_ERR_CONNECT_TIMEOUT: "connection timed out",
  EHOSTUNREACH: "there is no route to the host",
  ENETUNREACH: "there is no route to the network",
  CERT_HAS_EXPIRED: CERTIFICATE,
  DEPTH_ZERO_SELF_SIGNED_CERT: CERTIFICATE,
  SELF_SIGNED_CERT_IN_CHAIN: CERTIFICATE,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: CERTIFICATE,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: CERTIFICATE,
  ERR_TLS_CERT_ALTNAME_INVALID: CERTIFICATE,
  ERR_SSL_WRONG_VERSION_NUMBER: NO_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NO_TLS,
  EPROTO: NO_TLS,
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED:
    "it requires a client certificate: see -ingester.client.tls-cert-path",
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA:
    "it does not accept our certificate: see -ingester.client.tls-cert-path and -server.rpc-tls-ca-path there",
};

/** Errors that take a timeout to detect. */
const SLOW = new Set(["ETIMEDOUT", "UND_ERR_CONNECT_TIMEOUT", "EHOSTUNREACH", "ENETUNREACH"]);

/** A connection failure; "ingester-timeout" if it took a timeout to detect. */
export function unreachable(peer: Peer, cause: unknown): OpError {
  if (cause instanceof OpError) return cause;
  const code = codeOf(cause);
  const message = cause instanceof Error ? cause.message : String(cause);
  const known = REASONS[code];
  const why = known === undefined ? message : `${known} (${code})`;
  return new OpError(
    SLOW.has(code) ? "ingester-timeout" : "ingester-unreachable",
    `${peerName(peer)} cannot be reached: ${why}`,
    { instance: peer.instanceId, address: peer.address },
    { cause },
  );
}

/** The peer has answered a TLS handshake with something that is not TLS. */
export function isClearTextReply(cause: unknown): boolean {
  const code = codeOf(cause);
  // Node reports an error of OpenSSL as EPROTO if a write is pending.
  if (code === "EPROTO") return /wrong version number|packet length too long/.test(String(cause));
  return REASONS[code] === NO_TLS;
}

/** A failure to connect with the cluster's key. */
export function handshakeFailure(peer: Peer, cause: unknown): OpError {
  const isRefused = isClearTextReply(cause) || /^ERR_SSL_.*ALERT/.test(codeOf(cause));
  if (!isRefused) return unreachable(peer, cause);
  return new OpError(
    "rpc-unauthorized",
    `${peerName(peer)} refused the call: the secret is wrong: -cluster.secret, or -server.rpc-secret, must be the same on all members`,
    { instance: peer.instanceId, httpStatus: 500 },
    { cause },
  );
}

/** Includes a closed connection, which is all that Node's server answers to a certificate that it does not trust. */
export function mayBeTlsRefusal({ cause }: OpError): boolean {
  const code = codeOf(cause);
  return code.startsWith("ERR_SSL_") || [CERTIFICATE, NO_TLS, CLOSED].includes(REASONS[code] ?? "");
}

/** A name with several addresses fails with all their errors at once. */
function codeOf(error: unknown): string {
  if (error instanceof AggregateError) return codeOf(error.errors[0]);
  return error instanceof Error && "code" in error && typeof error.code === "string"
    ? error.code
    : "";
}

export function timedOut(peer: Peer, timeoutMs: number): OpError {
  return new OpError(
    "ingester-timeout",
    `${peerName(peer)} did not respond within ${timeoutMs} ms`,
    {
      instance: peer.instanceId,
    },
  );
}

export function responseTooLarge(
  peer: Peer,
  limitBytes: number,
  sizeBytes: number | undefined,
): OpError {
  const size = sizeBytes === undefined ? "" : ` of ${sizeBytes} bytes`;
  return new OpError(
    "ingester-answer-too-large",
    `the response${size} of ${peerName(peer)} is larger than the limit of ${limitBytes} bytes, set by -ingester.client.max-response-size; query fewer series or a shorter time`,
    { instance: peer.instanceId, limitBytes, sizeBytes },
  );
}

export function malformedResponse(peer: Peer, message: string): OpError {
  return new OpError("rpc-malformed-answer", `${peerName(peer)}: ${message}`, {
    instance: peer.instanceId,
  });
}

/** Faults between two members, which an API client must not see as its own 4xx. */
const BETWEEN_MEMBERS = new Set([
  "not-found",
  "method-not-allowed",
  "no-org-id",
  "invalid-tenant",
  "body-too-large",
]);

/** An error that the peer returned, with its code. */
export function remoteError(peer: Peer, { code, message, data }: Failure): OpError {
  if (!code.startsWith("rpc-") && !BETWEEN_MEMBERS.has(code))
    return new OpError(code, message, data);
  const text = `${peerName(peer)} refused the call: ${message}`;
  return new OpError(code, text, { ...data, instance: peer.instanceId, httpStatus: 500 });
}

/** Ends a call whose response has to wait for the memory budget; see retryForMemory. */
export const WAITING_FOR_MEMORY = new OpError(
  "canceled",
  "there is no memory for the response yet",
);
