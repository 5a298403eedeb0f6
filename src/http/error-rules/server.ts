import { type ErrorRule, rule } from "./rule.ts";

/** Errors of the HTTP server and of the process's lifecycle. */
export const SERVER_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  // HTTP itself.
  "no-org-id": rule(
    401,
    "bad_data",
    "The `X-Scope-OrgID` header is missing. Set it to the tenant ID.",
  ),
  "invalid-tenant": rule(
    400,
    "bad_data",
    "The tenant ID is invalid. Allowed are letters, digits and `!-_.*'()`, at most 150 bytes, not `.` or `..`, one tenant only. `*` is for queries only, and within `-tenant-federation.max-tenants`.",
  ),
  "tenants-unlisted": rule(
    503,
    "unavailable",
    "A query with `X-Scope-OrgID: *` could miss a tenant, because ingesters or the bucket do not respond. Retry, or name the tenants.",
  ),
  "body-too-large": rule(
    413,
    "too_large_entry",
    "The request body exceeds the route's limit. Send smaller requests or raise the flag named in the message. Remote write gets 400.",
  ),
  "body-incomplete": rule(
    400,
    "bad_data",
    "The connection closed before the whole request body was received.",
    "debug",
  ),
  "unsupported-media-type": rule(
    415,
    "bad_data",
    "The route does not support this Content-Type or Content-Encoding.",
  ),
  "not-found": rule(404, "not_found", "No such path."),
  "method-not-allowed": rule(
    405,
    "bad_data",
    "The path exists, but not for this method; the Allow header lists the supported methods.",
  ),
  "query-unknown": rule(
    404,
    "not_found",
    "No such query is running: it has finished, or is of another tenant. The status is 503 if a member did not respond.",
  ),
  "bad-request": rule(
    400,
    "bad_data",
    "A status page got an invalid parameter, or the selectors are too long for a sidecar's Prometheus.",
  ),
  "cross-site-request": rule(
    403,
    "bad_data",
    "A browser sent a state-changing request from another site, or a form that is out of date. Use the page of this server or a program such as curl. A proxy in between must pass the Host header on, or set X-Forwarded-Host.",
  ),
  "ring-instance-unknown": rule(
    404,
    "not_found",
    "The ring has no such instance; the message lists its instances.",
  ),
  "forget-refused": rule(
    409,
    "bad_data",
    "The instance is alive, or forgetting it would break quorum (the message says which). Send `force=true` to forget it anyway.",
  ),

  // Lifecycle.
  starting: rule(
    503,
    "unavailable",
    "The component is not ready yet, for example during WAL replay. Clients retry automatically.",
    "debug",
  ),
  stopping: rule(
    503,
    "unavailable",
    "The process is shutting down. Clients retry automatically.",
    "debug",
  ),
  unavailable: rule(503, "unavailable", "A component that the request needs does not respond."),
  "member-too-old": rule(
    500,
    "internal",
    "At start: a running member has a release older than 0.5.0. [Upgrade through 0.5.0, or stop the cluster](older-releases.md).",
  ),
  "data-dir-locked": rule(
    500,
    "internal",
    "At start: another process uses the data directory. Stop it, or give this one another `-data-dir`.",
  ),
  "kernel-outdated": rule(
    500,
    "internal",
    "At start: the sources were updated, but the WebAssembly module was not rebuilt. Run `npm ci`.",
  ),
  "listen-failed": rule(
    500,
    "internal",
    "At start: the HTTP port cannot be opened. The message says why; choose another with `-server.http-listen-port`.",
  ),
  "bucket-not-shared": rule(
    500,
    "internal",
    "At start: this member's bucket or rule storage is not that of the running members. Give all members the same `blocks_storage` and `ruler_storage`.",
  ),
  "join-failed": rule(
    500,
    "internal",
    "At start, with `-memberlist.abort-if-join-fails`: no address in `-memberlist.join` responds. The message gives the reason for each.",
  ),
  "runtime-config-invalid": rule(
    500,
    "internal",
    "At start: a file of `-runtime-config.file` is missing or invalid. The message names the file, line and key.",
  ),
};
