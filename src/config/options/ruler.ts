/** The ruler of this process. Its limits per tenant are in ruler-limits.ts, its storage in storage.ts. */
import * as z from "zod";
import {
  bool,
  choice,
  duration,
  int,
  list,
  path,
  secret,
  secretUrl,
  structure,
  text,
} from "../../base/options/option.ts";
import { secretMask } from "../../base/url-secrets.ts";

const URL_OR_EMPTY = { matches: /^(?:https?:\/\/\S+)?$/, say: "is not an http or https URL" };

const client = (key: string) => ({ yaml: `ruler.alertmanager_client.${key}`, default: "" });
const oauth = (key: string) => ({
  yaml: `ruler.alertmanager_client.oauth2.${key}`,
  flag: `ruler.alertmanager-client.oauth.${key}`,
});

export const rulerOptions = {
  enabled: bool({
    yaml: "ruler.enabled",
    default: true,
    doc: "Run the ruler in the targets `ruler`, `backend` and `all`.",
  }),
  enableApi: bool({
    yaml: "ruler.enable_api",
    default: true,
    doc: "Serve the API that reads and changes rule groups.",
  }),
  evaluationIntervalMs: duration({
    yaml: "ruler.evaluation_interval",
    default: "1m",
    min: 1,
    scope: "cluster",
    doc: "Interval of rule groups that set none.",
  }),
  pollIntervalMs: duration({
    yaml: "ruler.poll_interval",
    default: "1m",
    min: 100,
    doc: "How often rule storage is checked for changes that were not made through the API. The `local` backend is checked at least every 5s. (Mimir's default is 10m.)",
  }),
  maxConcurrent: int({
    yaml: "ruler.max_concurrent",
    default: 8,
    min: 1,
    doc: "Rules that are evaluated at once. Tenants take turns.",
  }),
  maxCatchUpMs: duration({
    yaml: "ruler.max_catch_up",
    default: "30m",
    doc: "How far back missed evaluations are made up in order, with their alerts. 0 makes up none. Corrections fill in older steps of recording rules.",
  }),
  forOutageToleranceMs: duration({
    yaml: "ruler.for_outage_tolerance",
    default: "1h",
    doc: "The longest outage that the state of alerts survives.",
  }),
  forGracePeriodMs: duration({
    yaml: "ruler.for_grace_period",
    default: "2m",
    doc: "The longest that rules wait for senders to deliver their backlog after an outage.",
  }),
  resendDelayMs: duration({
    yaml: "ruler.resend_delay",
    default: "1m",
    doc: "Minimum time before an alert is sent to Alertmanager again.",
  }),
  writeEnabled: bool({
    yaml: "ruler.rule_evaluation_write_enabled",
    default: true,
    doc: "Store the series that rules produce.",
  }),
  enabledTenants: list({
    yaml: "ruler.enabled_tenants",
    default: [],
    scope: "cluster",
    doc: "Tenants whose rules are evaluated. Empty: all.",
  }),
  disabledTenants: list({
    yaml: "ruler.disabled_tenants",
    default: [],
    scope: "cluster",
    doc: "Tenants whose rules are not evaluated.",
  }),
  federationEnabled: bool({
    yaml: "ruler.tenant_federation.enabled",
    default: false,
    scope: "cluster",
    doc: "Allow rule groups with `source_tenants`. Also needs `tenant_federation.enabled`.",
  }),
  externalUrl: text({
    yaml: "ruler.external_url",
    flag: "ruler.external.url",
    default: "",
    doc: "URL at which users reach Muninn, for the source links of alerts and `$externalURL`. Empty: this host and its HTTP port.",
  }),
  grafanaUrl: text({
    yaml: "ruler.grafana_url",
    default: "",
    ...URL_OR_EMPTY,
    doc: "URL of Grafana. If set, the source link of an alert opens its query in Grafana's Explore.",
  }),
  alertmanagerUrl: secret({
    yaml: "ruler.alertmanager_url",
    default: "",
    doc: "Comma-separated URLs of Alertmanagers, each of which gets every alert. The prefixes `dns+`, `dnssrv+` and `dnssrvnoa+` discover several.",
  }),
  alertmanagerTenantLabel: text({
    yaml: "ruler.alertmanager_tenant_label",
    default: "tenant",
    matches: /^(?:(?!__|alertname$)[a-zA-Z_]\w*)?$/,
    say: "is not a label name such as tenant: use letters, digits and _, and neither alertname nor a leading __",
    scope: "cluster",
    doc: "Label that names the tenant in each alert sent, so that tenants which share an Alertmanager cannot resolve each other's alerts. Empty: none. Without multi-tenancy, it is added only if you set it.",
  }),
  alertmanagerRefreshIntervalMs: duration({
    yaml: "ruler.alertmanager_refresh_interval",
    default: "1m",
    min: 100,
    doc: "How often Alertmanagers are discovered in DNS.",
  }),
  notificationQueueCapacity: int({
    yaml: "ruler.notification_queue_capacity",
    default: 10_000,
    min: 1,
    doc: "Alerts that may wait for an Alertmanager that fails, per tenant.",
  }),
  maxNotificationBatchSize: int({
    yaml: "ruler.max_notification_batch_size",
    default: 256,
    min: 1,
    doc: "Maximum alerts in one request to an Alertmanager.",
  }),
  notificationTimeoutMs: duration({
    yaml: "ruler.notification_timeout",
    default: "10s",
    min: 1,
    doc: "Timeout of a request to an Alertmanager.",
  }),
  alertmanagerClient: {
    tlsEnabled: bool({
      ...client("tls_enabled"),
      default: true,
      doc: "Apply the TLS settings below.",
    }),
    tlsCaPath: path({
      ...client("tls_ca_path"),
      doc: "CA certificates (PEM) for verifying Alertmanagers. Empty: the default CAs.",
    }),
    tlsCertPath: path({ ...client("tls_cert_path"), doc: "Client certificate (PEM)." }),
    tlsKeyPath: path({ ...client("tls_key_path"), doc: "Client key (PEM)." }),
    tlsServerName: text({
      ...client("tls_server_name"),
      doc: "Name expected in the server's certificate. Empty: the host of the URL.",
    }),
    tlsInsecureSkipVerify: bool({
      ...client("tls_insecure_skip_verify"),
      default: false,
      doc: "Skip verification of the server's certificate.",
    }),
    tlsCipherSuites: text({
      ...client("tls_cipher_suites"),
      doc: "Comma-separated IANA names of cipher suites. Empty: Node's defaults.",
    }),
    tlsMinVersion: choice(["", "VersionTLS10", "VersionTLS11", "VersionTLS12", "VersionTLS13"], {
      ...client("tls_min_version"),
      default: "",
      doc: "Oldest TLS version. Empty: 1.2.",
    }),
    basicAuthUsername: text({
      ...client("basic_auth_username"),
      doc: "User name for basic authentication. It overrides one in the URL.",
    }),
    basicAuthPassword: secret({
      ...client("basic_auth_password"),
      doc: "Password for basic authentication.",
    }),
    bearerToken: secret({ ...client("bearer_token"), doc: "Bearer token." }),
    bearerTokenFile: path({ ...client("bearer_token_file"), doc: "File with a bearer token." }),
    proxyUrl: secret({ ...client("proxy_url"), doc: "URL of an HTTP proxy." }),
    proxyFromEnvironment: bool({
      ...client("proxy_from_environment"),
      default: false,
      doc: "Without `proxy_url`, follow `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.",
    }),
    oauth2: {
      clientId: text({ ...oauth("client_id"), default: "", doc: "OAuth2 client ID." }),
      clientSecret: secret({
        ...oauth("client_secret"),
        default: "",
        doc: "OAuth2 client secret.",
      }),
      tokenUrl: secretUrl({ ...oauth("token_url"), default: "", doc: "OAuth2 token endpoint." }),
      scopes: list({ ...oauth("scopes"), default: [], doc: "OAuth2 scopes." }),
      endpointParams: structure<Readonly<Record<string, string>>>(
        "map of texts",
        z.record(z.string(), z.coerce.string()),
        {
          yaml: oauth("endpoint_params").yaml,
          default: {},
          print: (parameters) =>
            Object.fromEntries(Object.keys(parameters).map((name) => [name, secretMask])),
          doc: "More parameters for the token endpoint. Their values are not shown.",
        },
      ),
    },
  },
};
