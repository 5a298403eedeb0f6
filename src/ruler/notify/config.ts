/** Reads and checks the settings that say where a tenant's alerts go. No message shows a secret. */
import type { ClientTls } from "../../sys/http-poster.ts";
import type { AlertmanagerClientConfig, AlertmanagerSettings } from "./types.ts";

/** One entry of `alertmanager_url`. */
export interface Target {
  readonly lookup: "dns" | "dnssrv" | "dnssrvnoa" | undefined;
  readonly protocol: string;
  /** An IPv6 address has no brackets. */
  readonly host: string;
  /** Also a scheme's default port, if it was written. */
  readonly port: number | undefined;
  /** Of the alerts API. */
  readonly path: string;
  /** `user:password` from the URL. */
  readonly credentials: string | undefined;
}

export const ALERTS_PATH = "/api/v2/alerts";

export const TLS_VERSIONS: ReadonlyMap<string, NonNullable<ClientTls["minVersion"]>> = new Map([
  ["VersionTLS10", "TLSv1"],
  ["VersionTLS11", "TLSv1.1"],
  ["VersionTLS12", "TLSv1.2"],
  ["VersionTLS13", "TLSv1.3"],
] as const);

/** Why alerts cannot be sent with these settings, each problem beginning with its key. */
export function notifierConfigProblems(config: AlertmanagerSettings): string[] {
  const entries = listOf(config.alertmanagerUrl).map(readTarget);
  const urlProblems = entries.flatMap((entry, index) =>
    typeof entry === "string" ? [`alertmanager_url: URL ${index + 1} ${entry}`] : [],
  );
  const hasCredentials = entries.some((entry) => typeof entry !== "string" && entry.credentials);
  const ofClients = [config.client, ...Object.values(config.clientAt ?? {})].flatMap((client) =>
    clientProblems(client, hasCredentials),
  );
  return [
    ...urlProblems,
    ...Array.from(new Set(ofClients), (text) => `alertmanager_client: ${text}`),
  ];
}

export function targetsOf(alertmanagerUrl: string): Target[] {
  return listOf(alertmanagerUrl)
    .map(readTarget)
    .filter((target) => typeof target !== "string");
}

/** Equal for two entries that name the same Alertmanagers, whatever their credentials. */
export function placeOf({ lookup, protocol, host, port, path }: Target): string {
  const usualPort = protocol === "https:" ? 443 : 80;
  return JSON.stringify([lookup, protocol, host, port ?? usualPort, path]);
}

function listOf(text: string): string[] {
  return text
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");
}

function httpUrl(text: string): URL | undefined {
  const url = URL.parse(text);
  return url !== null && /^https?:\/\//i.test(text) ? url : undefined;
}

const BAD_ESCAPE = "has a % in its user name or password; write it as %25";

function hasBadEscape({ username, password }: URL): boolean {
  try {
    decodeURIComponent(`${username}:${password}`);
    return false;
  } catch {
    return true;
  }
}

function readTarget(text: string): Target | string {
  const [, lookup, rest = ""] = /^(?:(\w+)\+)?(.*)$/s.exec(text) ?? [];
  if (lookup !== undefined && lookup !== "dns" && lookup !== "dnssrv" && lookup !== "dnssrvnoa") {
    return "has an unknown prefix; use dns+, dnssrv+ or dnssrvnoa+";
  }
  const url = httpUrl(rest);
  if (url === undefined) return "is not valid; write it like http://alertmanager:9093";
  if (url.search !== "" || url.hash !== "") return "must not have a query or a fragment";
  const port = /^[^/]*\/\/[^/]*:(\d+)(?:\/|$)/.exec(rest)?.[1];
  if (hasBadEscape(url)) return BAD_ESCAPE;
  const pair = decodeURIComponent(`${url.username}:${url.password}`);
  return {
    lookup,
    protocol: url.protocol,
    host: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port: port === undefined ? undefined : Number(port),
    path: (url.pathname + ALERTS_PATH).replaceAll(/\/+/g, "/"),
    credentials: pair === ":" ? undefined : pair,
  };
}

function clientProblems(client: AlertmanagerClientConfig, hasUrlCredentials: boolean): string[] {
  const { oauth2 = {}, proxyUrl, tlsMinVersion } = client;
  const proxy = URL.parse(proxyUrl ?? "");
  const hasOAuth2 = Boolean(oauth2.tokenUrl || oauth2.clientId || oauth2.clientSecret);
  const methods = [
    hasUrlCredentials || client.basicAuthUsername || client.basicAuthPassword,
    client.bearerToken,
    client.bearerTokenFile,
    hasOAuth2,
  ];
  const unknownSuites = listOf(client.tlsCipherSuites ?? "").filter((name) => !SUITE.test(name));
  return [
    methods.filter(Boolean).length > 1 &&
      "use only one of basic authentication, bearer_token, bearer_token_file and oauth2",
    hasOAuth2 &&
      !(oauth2.clientId && httpUrl(oauth2.tokenUrl ?? "")) &&
      "oauth2 needs client_id and an http or https token_url",
    proxyUrl &&
      !/^(?:https?|socks5):$/.test(proxy?.protocol ?? "") &&
      "proxy_url must be an http, https or socks5 URL",
    proxy !== null && hasBadEscape(proxy) && `proxy_url ${BAD_ESCAPE}`,
    !client.tlsCertPath !== !client.tlsKeyPath &&
      "tls_cert_path and tls_key_path must be set together",
    tlsMinVersion &&
      !TLS_VERSIONS.has(tlsMinVersion) &&
      `tls_min_version must be one of ${[...TLS_VERSIONS.keys()].join(", ")}`,
    unknownSuites.length > 0 && `tls_cipher_suites: unsupported ${unknownSuites.join(", ")}`,
  ].filter((problem): problem is string => Boolean(problem));
}

const SUITE =
  /^TLS_(?:(?:RSA|ECDHE_RSA|ECDHE_ECDSA)_WITH_)?(?:AES_(?:128|256)_(?:GCM|CBC)_SHA(?:256|384)?|CHACHA20_POLY1305(?:_SHA256)?)$/;
/** Go does not let these be configured. */
const TLS_13_SUITES = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

/** IANA's names as a cipher list for OpenSSL. */
export function cipherList(suites: string): string {
  const names = listOf(suites)
    .filter((name) => name.includes("_WITH_"))
    .map((name) =>
      name
        .replace(/^TLS_(?:RSA_WITH_)?/, "")
        .replaceAll(/_WITH|_CBC|(?<=AES)_|(?<=POLY1305)_SHA256/g, "")
        .replaceAll("_", "-"),
    );
  return [TLS_13_SUITES, ...names].join(":");
}
