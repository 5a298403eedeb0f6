import type { HttpOptions } from "./options.ts";

/** `address`: an IP address as a bound socket reports it. */
export function isLoopback(address: string): boolean {
  return address === "::1" || /^(?:::ffff:)?127\./.test(address);
}

/** What is unsafe about listening on `address` with these options, if anything. */
export function exposureWarning(
  { credentialsFile, tls }: HttpOptions,
  address: string,
): string | undefined {
  if (isLoopback(address)) return undefined;
  if (credentialsFile !== "") {
    if (tls !== undefined) return undefined;
    return `the HTTP port listens on ${address} without TLS: credentials can be read on the network. Set server.http_tls_config, unless a proxy in front provides TLS`;
  }
  if (tls?.clientAuth === "RequireAndVerifyClientCert") return undefined;
  return `the HTTP port listens on ${address} without authentication: any client that reaches it can read, write and delete the data of every tenant. Set -auth.credentials-file, or -server.http-listen-address=localhost`;
}
