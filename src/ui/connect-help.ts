/** How to send metrics and read them: here, with the address that the browser used, or at whoever else in the cluster does that. */
import { type Html, html } from "./html.ts";

/** In the texts as an element with `data-tenant`, so that the Explore page can put the tenant in question there. */
export const EXAMPLE_TENANT = "demo";

export interface ConnectHelpData {
  readonly pathPrefix: string;
  readonly prometheusPrefix: string;
  /** As the browser reached us: "http://localhost:8080". */
  readonly origin: string;
  readonly multitenancyEnabled: boolean;
  readonly takesPushes: boolean;
  readonly hasQueries: boolean;
  /** Not empty: clients need a credential. */
  readonly credentialsFile?: string;
}

export function connectHelp({
  origin,
  pathPrefix,
  prometheusPrefix,
  multitenancyEnabled,
  takesPushes,
  hasQueries,
  credentialsFile = "",
}: ConnectHelpData): Html {
  const addressOf = (target: string, isHere: boolean): string =>
    `${isHere ? origin : `http://<${target}>`}${pathPrefix}`;
  const pushBase = addressOf("distributor", takesPushes);
  const queryBase = addressOf("query-frontend", hasQueries);
  const tenant = html`<span data-tenant>${EXAMPLE_TENANT}</span>`;
  const headers = multitenancyEnabled
    ? html`\n    headers:\n      X-Scope-OrgID: ${tenant}`
    : undefined;
  const curlHeader = multitenancyEnabled ? html` -H 'X-Scope-OrgID: ${tenant}'` : undefined;
  const grafanaHeader = multitenancyEnabled
    ? html` and, under <i>HTTP headers</i>, <code>X-Scope-OrgID</code> with the tenant's name`
    : undefined;
  const hasAuth = credentialsFile !== "";
  const authorization = hasAuth
    ? "\n    authorization:\n      credentials_file: <file with a token>"
    : "";
  const curlToken = hasAuth ? html` -H "Authorization: Bearer $TOKEN"` : undefined;
  const grafanaAuth = hasAuth
    ? ", with basic authentication: a credential's name and its token"
    : "";
  // address.js corrects the text that this attribute names.
  const own = html` data-address="${origin}${pathPrefix}"`;
  return html`<section>
<h2>Send metrics: add to prometheus.yml</h2>
<pre tabindex="0"${own}>remote_write:\n  - url: ${pushBase}/api/v1/push${headers}${authorization}\n    queue_config:\n      retry_on_http_429: true</pre>
</section>
<section>
<h2>Query them: add a Prometheus data source in Grafana</h2>
<span${own}>URL <code>${queryBase}${prometheusPrefix}</code></span>${grafanaHeader}${grafanaAuth}. Or from a shell:
<pre tabindex="0"${own}>curl -G${curlToken}${curlHeader} ${queryBase}${prometheusPrefix}/api/v1/query --data-urlencode 'query=up'</pre>
</section>`;
}
