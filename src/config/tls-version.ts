import type { Config } from "./config.ts";

/** `server.tls_min_version` as Node spells it, for the HTTP and RPC listeners. */
export function tlsMinVersion(server: Config["server"]): "TLSv1.2" | "TLSv1.3" {
  return server.tlsMinVersion === "VersionTLS13" ? "TLSv1.3" : "TLSv1.2";
}
