/** It is apart from flush.ts, whose imports --help does not need. */
export const FLUSH_HELP = `  --no-flush           take only what the bucket has now
  --url=URL            HTTP address of an ingester, which flushes all (or MUNINN_URL; default: one on this machine)
  --token-file=PATH    a token with the scope admin for all tenants (or MUNINN_TOKEN, the token itself)
  --user=NAME          send it as this user's password (or MUNINN_USER)
  --ca-file=PATH, --cert-file=PATH, --key-file=PATH   for TLS`;
