/**
 * The RPC protocol's version and headers (docs/internals/rpc.md). A change that an older member would misread
 * needs a new version, and so new paths.
 */
export const PROTOCOL_VERSION = 1;

/** The caller's cluster label, so that two clusters never talk by accident. */
export const CLUSTER_HEADER = "x-muninn-cluster";
export const SECRET_HEADER = "authorization";
/** The length of the JSON that precedes a binary response body. */
export const PREAMBLE_HEADER = "x-muninn-preamble-bytes";
/** The registration epoch that the caller expects (rpc/epoch.ts). */
export const EPOCH_HEADER = "x-muninn-instance-life";
/** In a response: a digest of the responder's ingester ring. */
export const RING_HEADER = "x-muninn-ring-digest";

/** The Upgrade token for multiplexing calls on one connection. */
export const STREAM_PROTOCOL = "muninn-calls";
/** The message code that tells the caller to start no more calls on the stream. */
export const GOING_AWAY = 1;

/** Labels and secrets may hold anything; header values may not. */
export function clusterValue(label: string): string {
  return encodeURIComponent(label.toWellFormed());
}

export function secretValue(secret: string): string {
  return `Bearer ${Buffer.from(secret, "utf8").toString("base64url")}`;
}

/** The headers of every RPC request. `epochMs`: the expected epoch of the ingester. */
export function memberHeaders(
  caller: { readonly clusterLabel: string; readonly secret: string },
  epochMs: number | undefined,
): Record<string, string> {
  const { clusterLabel, secret } = caller;
  return {
    [CLUSTER_HEADER]: clusterValue(clusterLabel),
    ...(epochMs === undefined ? {} : { [EPOCH_HEADER]: String(epochMs) }),
    ...(secret === "" ? {} : { [SECRET_HEADER]: secretValue(secret) }),
  };
}
