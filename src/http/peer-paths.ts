/** What to tell a client that asks for a path of Prometheus, Cortex, Mimir, Thanos, VictoriaMetrics or an OpenTelemetry Collector, or of another role. */

const REMOTE_WRITE = "/api/v1/push";
const OTLP = "/otlp/v1/metrics";

const OTHER_PROTOCOL =
  /\/(?:influx|datadog|newrelic|opentsdb|zabbixconnector)(?:\/|$)|\/api\/v1\/import(?:\/|$)|^\/(?:api\/v2\/)?write$|\/api\/put$|^\/metrics\/job[/@]/;
const OTLP_PATH = /\/v1\/metrics$|\/otlp$|\/opentelemetry\/api\/v1\/push$/;
const OTHER_SIGNAL = /\/v1\/(?:traces|logs)$/;
const WRITE_PATH = /\/(?:write|push|receive)$|^\/insert\/[^/]+\/prometheus$/;
/** VictoriaMetrics' cluster names the tenant in the path. */
const TENANT_IN_PATH = /^\/insert\/[^/]+\//;
/** Paths that a process of the role has, and the page that tells whether this one has them. */
const ROLE_PATHS: readonly (readonly [role: string, paths: RegExp, page: string])[] = [
  ["compactor", /^\/compactor\/(?:tenant|delete_tenant)/, "/compactor/tenants"],
  ["store-gateway", /^\/store-gateway\/tenant/, "/store-gateway/tenants"],
  ["distributor", /^\/distributor\/(?:ha_tracker|all_user_stats)$/, "/distributor/ha_tracker"],
  ["querier", /^\/(?:graph|cardinality)$/, "/cardinality"],
  ["querier", /^\/usage$/, "/usage"],
  ["ruler", /^\/ruler\/rules$/, "/ruler/rules"],
];

export interface OwnPaths {
  readonly pathPrefix: string;
  readonly isServed: (path: string) => boolean;
}

/** For a path that has no route. Undefined if it is none of theirs. */
export function peerAdvice(asked: string, { pathPrefix, isServed }: OwnPaths): string | undefined {
  const below = asked.startsWith(pathPrefix) ? asked.slice(pathPrefix.length) : asked;
  const path = below.replace(/\/+$/, "");
  const at = (own: string): string =>
    pathPrefix +
    own +
    (isServed(pathPrefix + own) ? "" : " of a distributor (this process is none)");
  const tenant = TENANT_IN_PATH.test(path)
    ? ", and name the tenant in the header X-Scope-OrgID, not in the path"
    : "";
  if (OTHER_PROTOCOL.test(path)) {
    return `this protocol is not supported: send remote write to ${at(REMOTE_WRITE)}, or OTLP to ${at(OTLP)}`;
  }
  if (OTLP_PATH.test(path)) return `send OTLP to ${at(OTLP)}${tenant}`;
  if (OTHER_SIGNAL.test(path)) return "only metrics are stored, not traces or logs";
  if (WRITE_PATH.test(path)) return `send remote write to ${at(REMOTE_WRITE)}${tenant}`;
  if (path.endsWith("/-/reload")) {
    return "the runtime configuration, credentials and certificates are reloaded when their files change, or at once on SIGHUP";
  }
  const [role] =
    ROLE_PATHS.find(([, paths, page]) => paths.test(path) && !isServed(pathPrefix + page)) ?? [];
  if (role !== undefined) {
    return `this process is no ${role}: ask the HTTP port of one, which ${pathPrefix}/${role}/ring lists`;
  }
  if (path.endsWith("/-/quit")) return "stop the process with SIGTERM";
  return undefined;
}
