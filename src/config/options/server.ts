/** The HTTP server, the log and who may call: options of the process as a whole. */

import {
  bool,
  choice,
  duration,
  int,
  list,
  path,
  secret,
  size,
  text,
} from "../../base/options/option.ts";
import { targets } from "../targets.ts";

export const port = { min: 0, max: 65_535 };

export const address = {
  matches: /^[^\s\p{C}/[\]]{0,253}$/u,
  say: "is not an address (an IP address or a host name, without brackets and port)",
};

const prefix = {
  matches: /^(\/[^/\s?#]+)*$/,
  say: "is not a path prefix (write it like /prometheus, without a slash at the end)",
};

export const processOptions = {
  target: targets({
    yaml: "target",
    default: ["all"],
    basic: true,
    doc: "Components to run in this process. `all` is every one of them but `sidecar`, which runs next to a Prometheus. `write` is `distributor,ingester`, `read` is `query-frontend,querier`, `backend` is `store-gateway,compactor,ruler`. Mimir's other targets are accepted and start nothing.",
  }),
  dataDir: path({
    yaml: "data_dir",
    default: "./data",
    basic: true,
    doc: "Directory from which all local paths derive: write-ahead log, heads, local bucket.",
  }),
};

export const serverOptions = {
  httpListenAddress: text({
    yaml: "server.http_listen_address",
    default: "auto",
    basic: true,
    doc: "Address the HTTP server listens on. `auto` is `localhost`, or all addresses with credentials or RequireAndVerifyClientCert. `::` or an empty value is all addresses, and `0.0.0.0` those of IPv4.",
  }),
  httpAllowedHosts: list({
    yaml: "server.http_allowed_hosts",
    default: [],
    doc: "Host names under which browsers may use a server without credentials, besides `localhost` and IP addresses. `*.example.com` is every name below it, and `*` is any. Empty: no others on loopback, and any on other addresses.",
  }),
  httpListenPort: int({
    yaml: "server.http_listen_port",
    default: 8080,
    ...port,
    basic: true,
    doc: "Port the HTTP server listens on. 0 picks a free port, which is logged.",
  }),
  httpTls: {
    certFile: path({
      yaml: "server.http_tls_config.cert_file",
      flag: "server.http-tls-cert-path",
      default: "",
      doc: "PEM file with the certificate chain of the HTTP port; reloaded when it changes. Empty: no TLS.",
    }),
    keyFile: path({
      yaml: "server.http_tls_config.key_file",
      flag: "server.http-tls-key-path",
      default: "",
      doc: "PEM file with the key of that certificate.",
    }),
    clientAuthType: choice(
      [
        "",
        "NoClientCert",
        "RequestClientCert",
        "RequireAnyClientCert",
        "RequireClientCert",
        "VerifyClientCertIfGiven",
        "RequireAndVerifyClientCert",
      ],
      {
        yaml: "server.http_tls_config.client_auth_type",
        flag: "server.http-tls-client-auth",
        default: "",
        doc: "Whether clients of the HTTP port must present a certificate. Empty is NoClientCert; only RequireAndVerifyClientCert rejects unauthenticated clients.",
      },
    ),
    clientCaFile: path({
      yaml: "server.http_tls_config.client_ca_file",
      flag: "server.http-tls-ca-path",
      default: "",
      doc: "PEM file with the CA certificates for verifying clients.",
    }),
  },
  tlsMinVersion: choice(["", "VersionTLS10", "VersionTLS11", "VersionTLS12", "VersionTLS13"], {
    yaml: "server.tls_min_version",
    default: "",
    doc: "Oldest TLS version that the HTTP and RPC ports accept. Versions before 1.2 are never accepted.",
  }),
  rpcListenPort: int({
    yaml: "server.rpc_listen_port",
    default: 9095,
    ...port,
    basic: true,
    aliases: ["server.grpc_listen_port"],
    doc: "Port for internal RPC between cluster members. Do not expose it outside the cluster. 0 picks a free port, which is logged.",
  }),
  rpcListenAddress: text({
    yaml: "server.rpc_listen_address",
    default: "",
    ...address,
    aliases: ["server.grpc_listen_address"],
    doc: "Listen address for internal RPC between cluster members. Empty is all addresses.",
  }),
  rpcMaxRecvMsgSizeBytes: size({
    yaml: "server.rpc_max_recv_msg_size",
    default: "100MiB",
    min: 1,
    aliases: ["server.grpc_server_max_recv_msg_size"],
    doc: "Maximum body size of an RPC from another member, mainly writes from distributors.",
  }),
  rpcSecret: secret({
    yaml: "server.rpc_secret",
    default: "",
    scope: "cluster",
    doc: "Shared secret that authenticates RPCs between members and, together with `memberlist.encryption_keys`, encrypts them. Calls without it are rejected. Empty: no secret is required.",
  }),
  rpcTls: {
    certFile: path({
      yaml: "server.rpc_tls_config.cert_file",
      flag: "server.rpc-tls-cert-path",
      default: "",
      aliases: ["server.grpc_tls_config.cert_file"],
      doc: "PEM file with the certificate of the RPC port. Empty: TLS with a key from `cluster.secret` or `server.rpc_secret`, if there is one.",
    }),
    keyFile: path({
      yaml: "server.rpc_tls_config.key_file",
      flag: "server.rpc-tls-key-path",
      default: "",
      aliases: ["server.grpc_tls_config.key_file"],
      doc: "PEM file with the key of that certificate.",
    }),
    clientCaFile: path({
      yaml: "server.rpc_tls_config.client_ca_file",
      flag: "server.rpc-tls-ca-path",
      default: "",
      aliases: ["server.grpc_tls_config.client_ca_file"],
      doc: "PEM file with the CA certificates for verifying callers (mutual TLS). Empty: callers need no certificate.",
    }),
  },
  pathPrefix: text({
    yaml: "server.http_path_prefix",
    flag: "server.path-prefix",
    default: "",
    ...prefix,
    doc: "Prefix for all HTTP paths, for a proxy that does not strip it.",
  }),
  prometheusHttpPrefix: text({
    yaml: "api.prometheus_http_prefix",
    flag: "http.prometheus-http-prefix",
    default: "/prometheus",
    ...prefix,
    doc: "Path under which the Prometheus API is served.",
  }),
  traceUrl: text({
    yaml: "explore.trace_url",
    default: "",
    matches: /^$|^https?:\/\/[^/\s{@]+\/\S*\{trace_id\}\S*$/,
    say: "is not the address of a trace (write it like https://jaeger.example.com/trace/{trace_id}, without a password)",
    doc: "Address that an exemplar in Explore links to, with `{trace_id}` in place of the trace's ID. Everyone who may open Explore sees it. Empty: no link.",
  }),
  gracefulShutdownTimeoutMs: duration({
    yaml: "server.graceful_shutdown_timeout",
    default: "30s",
    doc: "How long in-flight requests may run after SIGTERM before they are aborted.",
  }),
  httpReadTimeoutMs: duration({
    yaml: "server.http_server_read_timeout",
    flag: "server.http-read-timeout",
    default: "30s",
    doc: "Timeout for reading a request; for a file of a block upload, the longest silence. Time in which the process is paused or holds the body back does not count. 0 means no limit.",
  }),
  httpWriteTimeoutMs: duration({
    yaml: "server.http_server_write_timeout",
    flag: "server.http-write-timeout",
    default: "2m",
    doc: "Timeout for handling a request and writing its response. 0 means no limit.",
  }),
  httpIdleTimeoutMs: duration({
    yaml: "server.http_server_idle_timeout",
    flag: "server.http-idle-timeout",
    default: "2m",
    doc: "How long an idle connection stays open.",
  }),
  requestMemoryBudgetBytes: size({
    yaml: "server.request_memory_budget_bytes",
    default: "0",
    doc: "Memory that the requests of this process may hold together: half for what queries read, compute and return, a quarter for the reads of other processes, a quarter for request bodies. Past it they wait, tenants taking turns. 0 is half of the cgroup's memory limit, or of the machine's memory.",
  }),
};

export const logOptions = {
  level: choice(["debug", "info", "warn", "error"], {
    yaml: "server.log_level",
    flag: "log.level",
    default: "info",
    basic: true,
    doc: "Log lines of this level and above are written.",
  }),
  format: choice(["logfmt", "json"], {
    yaml: "server.log_format",
    flag: "log.format",
    default: "logfmt",
    basic: true,
    doc: "Log format.",
  }),
};

export const authOptions = {
  credentialsFile: path({
    yaml: "auth.credentials_file",
    default: "",
    basic: true,
    doc: "YAML file with the hashed credentials that may use the HTTP port; reloaded when it changes. `muninn tool credential` generates them. Empty: no authentication.",
  }),
  multitenancyEnabled: bool({
    yaml: "multitenancy_enabled",
    flag: "auth.multitenancy-enabled",
    default: true,
    scope: "cluster",
    basic: true,
    doc: "Requests must name their tenant in the header X-Scope-OrgID. When false, all belong to `no_auth_tenant` and the header is ignored.",
  }),
  noAuthTenant: text({
    yaml: "no_auth_tenant",
    flag: "auth.no-auth-tenant",
    default: "anonymous",
    scope: "cluster",
    matches: /^(?!\.{1,2}$)[A-Za-z0-9!_.*'()-]{1,150}$/,
    say: "is not a tenant id (1 to 150 letters, digits and !-_.*'(), and neither . nor ..)",
    doc: "The tenant of every request when multi-tenancy is off.",
  }),
};
