/** The part of the table in errors.ts that is about credentials and certificates. */
import { type ErrorRule, rule } from "./error-rule.ts";

export const ACCESS_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  unauthenticated: rule(
    401,
    "bad_data",
    "The request has no credential, or one that is not in `-auth.credentials-file`.",
    "debug",
  ),
  forbidden: rule(
    403,
    "bad_data",
    "The credential lacks the scope or the tenant that the text names.",
  ),
  "authentication-busy": rule(
    503,
    "unavailable",
    "Too many passwords wait for their first check; retry. Tokens never wait.",
    "debug",
  ),
  "file-unusable": rule(
    500,
    "internal",
    "At start: a credentials, certificate or key file cannot be read or is invalid. The text names the setting and the fault.",
  ),
};
