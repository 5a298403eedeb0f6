import { type ErrorRule, rule } from "./rule.ts";

/** Errors of calls between members. The status applies between them; a client of the public API gets 500. */
export const RPC_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  "ingester-unreachable": rule(
    500,
    "unavailable",
    "Another member is unreachable; despite the id it may be a querier, store-gateway or sidecar. It is down, its address in the ring is wrong, a firewall blocks it, or the TLS settings do not match. The message names its role, the instance and the cause.",
  ),
  "ingester-overloaded": rule(
    500,
    "unavailable",
    "In-flight calls to one ingester reached `-ingester.client.max-inflight-requests` or `-ingester.client.max-inflight-bytes`: it responds too slowly. Other ingesters are not affected.",
    "debug",
  ),
  "ingester-circuit-open": rule(
    503,
    "unavailable",
    "The circuit breaker of an ingester opened after repeated failures, and calls to it are skipped for `-ingester.client.circuit-breaker.cooldown-period`. The log has the first failure; the message has the remaining time.",
    "debug",
  ),
  "ingester-answer-too-large": rule(
    422,
    "execution",
    "An ingester's response exceeds `-ingester.client.max-response-size`, or 256 MiB of JSON. Query fewer series or a shorter time range.",
  ),
  "ingester-bug": rule(
    500,
    "internal",
    "A call failed with an unexpected error on the remote member. Its log has the stack trace.",
  ),
  "rpc-unauthorized": rule(
    401,
    "internal",
    "A caller on the RPC port is a browser, or did not encrypt its call with the secret of `-cluster.secret` or `-server.rpc-secret`, which must be the same on all members.",
  ),
  "rpc-wrong-cluster": rule(
    421,
    "internal",
    "The caller belongs to another cluster. The message names both; `-memberlist.cluster-label` must be the same on all members of a cluster.",
  ),
  "rpc-other-life": rule(
    421,
    "internal",
    "Registration epoch mismatch: the called ingester has since lost its disk, or another ingester took over its address. The caller's ring is updated within seconds; until then the call counts as failed.",
    "debug",
  ),
  "rpc-wrong-version": rule(
    421,
    "internal",
    "The caller uses another RPC protocol version. Run the same release on all members.",
  ),
  "rpc-malformed-request": rule(
    400,
    "internal",
    "A request on the RPC port violates the protocol: a bug or a version mismatch.",
  ),
  "rpc-malformed-answer": rule(
    500,
    "internal",
    "A response from another member violates the protocol: a bug, a version mismatch, or a proxy in between.",
  ),
  "rpc-overloaded": rule(
    503,
    "unavailable",
    "The instance reached its memory limit for in-flight RPC bodies. Calls are retried automatically.",
    "debug",
  ),
};
