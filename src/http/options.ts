/** How the HTTP server behaves. Defaults are Mimir's (`-server.…`, `-http.…`, `-auth.…`). */
export interface HttpOptions {
  /** "" and "::" are every address, IPv4 and IPv6. "localhost" is both loopback addresses. */
  readonly listenAddress: string;
  /** See foreign-host.ts. */
  readonly allowedHosts: readonly string[];
  /** 0 takes a free port (tests). */
  readonly listenPort: number;
  /** In front of every path, "" or "/like-this". */
  readonly pathPrefix: string;
  /** In front of the Prometheus query API, below `pathPrefix`. */
  readonly prometheusPrefix: string;
  /** Off: the tenant header is ignored and all requests belong to `noAuthTenant`. */
  readonly multitenancyEnabled: boolean;
  readonly noAuthTenant: string;
  /** Longest time for a whole request to arrive; higher tolerates slow links, lower frees sockets sooner. */
  readonly readTimeoutMs: number;
  /** A connection with a request under way and no byte moving for this long is closed. */
  readonly writeTimeoutMs: number;
  /** Keep-alive connections without a request are closed after this. */
  readonly idleTimeoutMs: number;
  /** On shutdown, requests under way get this long to finish. */
  readonly shutdownTimeoutMs: number;
  /** 0 = unlimited. */
  readonly connectionsMax: number;
  /** Bodies on routes that do not name a limit of their own (queries, forms). */
  readonly bodySizeMaxBytes: number;
  /** "": nobody is asked for a credential. */
  readonly credentialsFile: string;
  /** Undefined: plain HTTP. */
  readonly tls: HttpTlsOptions | undefined;
}

export interface HttpTlsOptions {
  readonly certFile: string;
  readonly keyFile: string;
  /** "" unless certificates of clients are verified. */
  readonly clientCaFile: string;
  /** Go's `tls.ClientAuthType`. */
  readonly clientAuth:
    | "NoClientCert"
    | "RequestClientCert"
    | "RequireAnyClientCert"
    | "VerifyClientCertIfGiven"
    | "RequireAndVerifyClientCert";
  readonly minVersion: "TLSv1.2" | "TLSv1.3";
}

/** Request line and headers together: Go's 1 MiB and its 4 KiB of slack. Grafana puts all values of a variable in the URL. */
export const HEADER_BYTES_MAX = 2 ** 20 + 4096;
/** About as many repeats of the tenant's header as fit into those bytes. */
export const HEADERS_MAX = 40_000;

export const HTTP_DEFAULTS: HttpOptions = {
  listenAddress: "localhost",
  allowedHosts: [],
  listenPort: 8080,
  pathPrefix: "",
  prometheusPrefix: "/prometheus",
  multitenancyEnabled: true,
  noAuthTenant: "anonymous",
  readTimeoutMs: 30_000,
  writeTimeoutMs: 120_000,
  idleTimeoutMs: 120_000,
  shutdownTimeoutMs: 30_000,
  connectionsMax: 0,
  bodySizeMaxBytes: 10 * 1024 * 1024,
  credentialsFile: "",
  tls: undefined,
};
