import { type ErrorRule, rule } from "./rule.ts";

/** Errors about credentials and certificates. */
export const ACCESS_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  unauthenticated: rule(
    401,
    "bad_data",
    "The request has no credential, one that has expired, or one that is not in `-auth.credentials-file`.",
    "debug",
  ),
  forbidden: rule(
    403,
    "bad_data",
    "The credential lacks the scope or the tenant that the message names, a request with `X-Scope-OrgID` asked for an operator's path, or one with a label policy for a path that cannot apply it.",
  ),
  "host-not-allowed": rule(
    403,
    "bad_data",
    "A browser used a host name that is not in `-server.http-allowed-hosts`. Add the name if it is yours.",
  ),
  "listen-address-needed": rule(
    500,
    "internal",
    "At start: a member of a cluster, a lone ruler, or a data directory of release 0.4.0 or earlier, needs credentials or `-server.http-listen-address`. The message has the lines to add.",
  ),
  "credentials-file-faulty": rule(
    503,
    "unavailable",
    "The credentials file has a fault, and this credential is not confirmed by the rest of it. Repair the file; senders retry.",
    "debug",
  ),
  "authentication-busy": rule(
    503,
    "unavailable",
    "Too many passwords are queued for their first check; retry. Tokens are never queued.",
    "debug",
  ),
  "file-unusable": rule(
    500,
    "internal",
    "At start: a credentials, certificate or key file cannot be read or is invalid. The message names the setting and the fault.",
  ),
};
