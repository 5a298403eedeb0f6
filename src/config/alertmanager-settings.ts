/** A tenant's Alertmanagers and clients: its overrides over the process's settings. Credentials stay with their URLs. */
import type { AlertmanagerOverrides } from "../model/limits.ts";
import { placeOf, targetsOf } from "../ruler/notify/config.ts";
import type {
  AlertmanagerClientConfig,
  AlertmanagerSettings,
  OAuth2Config,
} from "../ruler/notify/types.ts";
import type { Config } from "./schema.ts";

type Client = Required<AlertmanagerClientConfig> & { readonly oauth2: Required<OAuth2Config> };

const NO_OAUTH2 = { clientId: "", clientSecret: "", tokenUrl: "", scopes: [], endpointParams: {} };
const NO_CREDENTIALS = {
  basicAuthUsername: "",
  basicAuthPassword: "",
  bearerToken: "",
  bearerTokenFile: "",
  oauth2: NO_OAUTH2,
  tlsCertPath: "",
  tlsKeyPath: "",
};
const URL_CREDENTIALS = /(?<=:\/\/)[^/,]*@/g;

export function alertmanagerSettings(
  { ruler, limits }: Pick<Config, "ruler" | "limits">,
  own: AlertmanagerOverrides,
): AlertmanagerSettings {
  const shared = limits.rulerAlertmanagerClientConfig;
  const sharedUrls = shared.alertmanager_url || ruler.alertmanagerUrl;
  const urls = own.alertmanager_url || sharedUrls;
  const sharedProxy = shared.proxy_url ?? ruler.alertmanagerClient.proxyUrl;
  // A proxy can read what passes through it.
  const hasOwnProxy = (own.proxy_url ?? sharedProxy) !== sharedProxy;
  const clientOf = (place: string): Client => {
    const keptFor = (givenFor: string, client: Client): Client =>
      !hasOwnProxy && placesOf(givenFor).includes(place)
        ? client
        : { ...client, ...NO_CREDENTIALS };
    const ofProcess = keptFor(ruler.alertmanagerUrl || sharedUrls, ruler.alertmanagerClient);
    return overridden(keptFor(sharedUrls, overridden(ofProcess, shared)), own);
  };
  const [first = "", ...others] = placesOf(urls);
  const dropsPassword = !own.alertmanager_url && (hasOwnProxy || authenticationOf(own).isAny);
  return {
    alertmanagerUrl: dropsPassword ? urls.replaceAll(URL_CREDENTIALS, "") : urls,
    // Without any URL nothing is sent, but the settings are still checked.
    client:
      urls === "" ? overridden(overridden(ruler.alertmanagerClient, shared), own) : clientOf(first),
    clientAt: Object.fromEntries(others.map((place) => [place, clientOf(place)])),
  };
}

function placesOf(urls: string): string[] {
  return targetsOf(urls).map(placeOf);
}

function authenticationOf(
  own: AlertmanagerOverrides,
): Record<"isBasic" | "isOAuth2" | "isAny", boolean> {
  const isBasic = Boolean(own.basic_auth_username || own.basic_auth_password);
  const isOAuth2 = Object.values(own.oauth2 ?? {}).some(
    (value) => typeof value === "string" && value !== "",
  );
  const isInUrl = targetsOf(own.alertmanager_url ?? "").some(({ credentials }) => credentials);
  const isBearer = Boolean(own.bearer_token || own.bearer_token_file);
  return { isBasic, isOAuth2, isAny: isBasic || isOAuth2 || isInUrl || isBearer };
}

/** Without the ways to authenticate that `own` replaces. An OAuth2 secret stays with its token endpoint. */
function inherited(base: Client, own: AlertmanagerOverrides): Client {
  const { isBasic, isOAuth2, isAny } = authenticationOf(own);
  if (!isAny) return base;
  const { tokenUrl } = base.oauth2;
  const keepsOAuth2 = isOAuth2 && (own.oauth2?.token_url ?? tokenUrl) === tokenUrl;
  return {
    ...base,
    ...(!isBasic && { basicAuthUsername: "", basicAuthPassword: "" }),
    ...(!keepsOAuth2 && { oauth2: NO_OAUTH2 }),
    bearerToken: "",
    bearerTokenFile: "",
  };
}

function overridden(all: Client, own: AlertmanagerOverrides): Client {
  const base = inherited(all, own);
  const { oauth2 = {} } = own;
  return {
    tlsEnabled: own.tls_enabled ?? base.tlsEnabled,
    tlsCertPath: own.tls_cert_path ?? base.tlsCertPath,
    tlsKeyPath: own.tls_key_path ?? base.tlsKeyPath,
    tlsCaPath: own.tls_ca_path ?? base.tlsCaPath,
    tlsServerName: own.tls_server_name ?? base.tlsServerName,
    tlsInsecureSkipVerify: own.tls_insecure_skip_verify ?? base.tlsInsecureSkipVerify,
    tlsCipherSuites: own.tls_cipher_suites ?? base.tlsCipherSuites,
    tlsMinVersion: own.tls_min_version ?? base.tlsMinVersion,
    basicAuthUsername: own.basic_auth_username ?? base.basicAuthUsername,
    basicAuthPassword: own.basic_auth_password ?? base.basicAuthPassword,
    bearerToken: own.bearer_token ?? base.bearerToken,
    bearerTokenFile: own.bearer_token_file ?? base.bearerTokenFile,
    proxyUrl: own.proxy_url ?? base.proxyUrl,
    proxyFromEnvironment: base.proxyFromEnvironment,
    oauth2: {
      clientId: oauth2.client_id ?? base.oauth2.clientId,
      clientSecret: oauth2.client_secret ?? base.oauth2.clientSecret,
      tokenUrl: oauth2.token_url ?? base.oauth2.tokenUrl,
      scopes: oauth2.scopes?.split(",").filter((scope) => scope !== "") ?? base.oauth2.scopes,
      endpointParams: oauth2.endpoint_params ?? base.oauth2.endpointParams,
    },
  };
}
