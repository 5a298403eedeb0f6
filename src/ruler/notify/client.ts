/** Requests to Alertmanagers with the authentication and TLS of one `alertmanager_client`. */
import { errorMessage } from "../../base/errors.ts";
import { untilAborted } from "../../base/until-aborted.ts";
import { proxyFor } from "../../objstore/proxy.ts";
import type { ClientTls, PostResponse, Transport } from "../../sys/http-poster.ts";
import { cipherList, TLS_VERSIONS } from "./config.ts";
import { postFollowing } from "./redirects.ts";
import type { AlertmanagerClientConfig, NotifierDependencies, OAuth2Config } from "./types.ts";

type Dependencies = Pick<NotifierDependencies, "clock" | "http" | "fileSystem" | "environment">;

export interface AlertsRequest {
  readonly url: string;
  /** `user:password` from the URL. */
  readonly credentials: string | undefined;
  readonly tenant: string;
  readonly body: string;
  readonly signal: AbortSignal;
}

/** A token is renewed this long before it expires. */
const EXPIRY_MARGIN_MS = 10_000;

export class AlertmanagerClient {
  readonly #config: AlertmanagerClientConfig;
  readonly #dependencies: Dependencies;
  #token: { readonly value: string; readonly expiresAtMs: number } | undefined;
  #renewal: Promise<string> | undefined;

  constructor(config: AlertmanagerClientConfig, dependencies: Dependencies) {
    this.#config = config;
    this.#dependencies = dependencies;
  }

  async post({ url, credentials, tenant, body, signal }: AlertsRequest): Promise<PostResponse> {
    const authorization = await untilAborted(this.#authorization(credentials, signal), signal);
    const tls = await untilAborted(this.#tls(), signal);
    const { cert: _cert, key: _key, ...anonymous } = tls;
    const response = await postFollowing(url, (target, isTrusted) =>
      this.#dependencies.http.post({
        url: target.href,
        headers: {
          "content-type": "application/json",
          "user-agent": "muninn",
          "x-scope-orgid": tenant,
          ...(isTrusted && authorization !== undefined && { authorization }),
        },
        body,
        transport: { ...this.#proxy(target), tls: isTrusted ? tls : anonymous },
        signal,
      }),
    );
    // The token may have been revoked.
    if (response.status === 401) this.#token = undefined;
    return response;
  }

  #proxy(url: URL): Transport {
    const { proxyUrl: own, proxyFromEnvironment } = this.#config;
    const { environment = {} } = this.#dependencies;
    const proxyUrl = own || (proxyFromEnvironment ? proxyFor(environment, url) : "");
    return proxyUrl ? { proxyUrl } : {};
  }

  /** Files are read for each request, so that rotated ones take effect. */
  async #read(key: string, path: string): Promise<string> {
    try {
      return new TextDecoder().decode(await this.#dependencies.fileSystem.readFile(path));
    } catch (error) {
      throw new Error(`${key}: ${errorMessage(error)}`, { cause: error });
    }
  }

  async #tls(): Promise<ClientTls> {
    const config = this.#config;
    if (config.tlsEnabled === false) return {};
    const { tlsCaPath, tlsCertPath, tlsKeyPath, tlsServerName, tlsCipherSuites } = config;
    const minVersion = TLS_VERSIONS.get(config.tlsMinVersion ?? "");
    return {
      ...(tlsCaPath && { ca: await this.#read("tls_ca_path", tlsCaPath) }),
      ...(tlsCertPath && { cert: await this.#read("tls_cert_path", tlsCertPath) }),
      ...(tlsKeyPath && { key: await this.#read("tls_key_path", tlsKeyPath) }),
      ...(tlsServerName && { servername: tlsServerName }),
      ...(tlsCipherSuites && { ciphers: cipherList(tlsCipherSuites) }),
      ...(minVersion && { minVersion }),
      ...(config.tlsInsecureSkipVerify && { rejectUnauthorized: false }),
    };
  }

  async #authorization(
    credentials: string | undefined,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { basicAuthUsername = "", basicAuthPassword = "", oauth2 } = this.#config;
    const { bearerToken, bearerTokenFile } = this.#config;
    if (basicAuthUsername || basicAuthPassword) {
      return basic(`${basicAuthUsername}:${basicAuthPassword}`);
    }
    if (credentials !== undefined) return basic(credentials);
    if (bearerToken) return `Bearer ${bearerToken}`;
    if (bearerTokenFile) {
      return `Bearer ${(await this.#read("bearer_token_file", bearerTokenFile)).trim()}`;
    }
    if (!oauth2?.tokenUrl) return undefined;
    const token = this.#token;
    if (token !== undefined && this.#dependencies.clock.monotonicMs() < token.expiresAtMs) {
      return `Bearer ${token.value}`;
    }
    this.#renewal ??= this.#renew(oauth2, signal).finally(() => {
      this.#renewal = undefined;
    });
    return `Bearer ${await this.#renewal}`;
  }

  /** The client credentials grant (RFC 6749, section 4.4). */
  async #renew(oauth2: OAuth2Config, signal: AbortSignal): Promise<string> {
    const { clock, http } = this.#dependencies;
    const { clientId = "", clientSecret = "", tokenUrl = "", scopes = [] } = oauth2;
    const ask = (headers: Record<string, string>, more: object): Promise<PostResponse> =>
      http
        .post({
          url: tokenUrl,
          headers: {
            ...headers,
            accept: "application/json",
            "content-type": "application/x-www-form-urlencoded",
          },
          body: new URLSearchParams({
            grant_type: "client_credentials",
            ...(scopes.length > 0 && { scope: scopes.join(" ") }),
            ...oauth2.endpointParams,
            ...more,
          }).toString(),
          transport: this.#proxy(new URL(tokenUrl)),
          signal,
        })
        .catch((error: unknown) => {
          throw new Error(`oauth2.token_url: ${errorMessage(error)}`, { cause: error });
        });
    const startMs = clock.monotonicMs();
    const pair = `${encodeURIComponent(clientId)}:${encodeURIComponent(clientSecret)}`;
    let response = await ask({ authorization: basic(pair) }, {});
    // Some servers take the credentials only in the form.
    if (response.status >= 400 && response.status < 500) {
      response = await ask({}, { client_id: clientId, client_secret: clientSecret });
    }
    const { access_token: value, expires_in: seconds, error } = fieldsOf(response.body);
    if (response.status >= 300 || typeof value !== "string" || value === "") {
      const code = typeof error === "string" ? ` (${JSON.stringify(error.slice(0, 100))})` : "";
      throw new Error(`oauth2.token_url: status ${response.status} without a token${code}`);
    }
    const lifeMs = Number(seconds) > 0 ? Number(seconds) * 1000 : Number.POSITIVE_INFINITY;
    this.#token = { value, expiresAtMs: startMs + lifeMs - EXPIRY_MARGIN_MS };
    return value;
  }
}

function basic(pair: string): string {
  return `Basic ${Buffer.from(pair).toString("base64")}`;
}

/** JSON, or the form encoding of older servers. */
function fieldsOf(body: string): Record<string, unknown> {
  try {
    return { ...(JSON.parse(body) as object) };
  } catch {
    return Object.fromEntries(new URLSearchParams(body));
  }
}
