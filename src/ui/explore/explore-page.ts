/**
 * The elements of the Explore page, with their names and roles. What they do is written in client/, which finds them by id.
 */
import { type ConnectHelpData, connectHelp, EXAMPLE_TENANT } from "../connect-help.ts";
import { type Html, html } from "../html.ts";

export interface ExplorePageData extends ConnectHelpData {
  /** Pages whose JSON names tenants, without the path prefix. */
  readonly tenantPaths: readonly string[];
  /** Offered besides those. */
  readonly ownTenants: readonly string[];
  /** The address of a trace, with `{trace_id}`. Absent or empty: exemplars have no link. */
  readonly traceUrl?: string;
}

const RANGES: readonly (readonly [value: string, text: string])[] = [
  ["5m", "Last 5 minutes"],
  ["15m", "Last 15 minutes"],
  ["30m", "Last 30 minutes"],
  ["1h", "Last hour"],
  ["3h", "Last 3 hours"],
  ["6h", "Last 6 hours"],
  ["12h", "Last 12 hours"],
  ["1d", "Last day"],
  ["2d", "Last 2 days"],
  ["7d", "Last 7 days"],
  ["14d", "Last 14 days"],
  ["30d", "Last 30 days"],
  ["90d", "Last 90 days"],
  ["365d", "Last year"],
  ["between", "From … to …"],
];

const REFRESH: readonly (readonly [value: string, text: string])[] = [
  ["", "Off"],
  ["5s", "Every 5 s"],
  ["15s", "Every 15 s"],
  ["30s", "Every 30 s"],
  ["1m", "Every minute"],
  ["5m", "Every 5 minutes"],
];

/** Without it, a browser waits for six digits of the year. */
const TIME_MAX = "9999-12-31T23:59:59";

const VIEWS = [
  ["graph", "Graph"],
  ["table", "Table"],
  ["plan", "Plan"],
  ["timing", "Timing"],
] as const;

export function explorePage(data: ExplorePageData): Html {
  const { pathPrefix, prometheusPrefix, multitenancyEnabled, tenantPaths, ownTenants } = data;
  return html`<h1 class="unseen">Explore</h1>
<noscript><section class="notice">This page needs JavaScript. The other pages work without it.</section></noscript>
<form id="explore" class="card" novalidate data-trace-url="${data.traceUrl}" data-root="${pathPrefix}/" data-api="${prometheusPrefix}" data-tenants="${tenantPaths.join(" ")}" data-own-tenants="${ownTenants.join(" ")}"${multitenancyEnabled ? html` data-first-tenant="${EXAMPLE_TENANT}"` : undefined}>
<div class="ask"><div id="query-rows"></div><button id="run" class="primary">Run</button><button type="button" id="cancel" disabled>Cancel</button></div>
<div class="fields">
<label${multitenancyEnabled ? undefined : html` hidden`}>Tenant <input id="tenant" list="tenants" autocomplete="off" spellcheck="false" placeholder="name"></label><datalist id="tenants"></datalist>
<span class="joined"><label for="range">Time</label><button type="button" id="earlier" aria-label="Earlier" title="Earlier">‹</button><select id="range">${options(RANGES)}</select><button type="button" id="later" aria-label="Later" title="Later">›</button><button type="button" id="wider" title="Double the time range">Zoom out</button></span>
<span id="between" class="joined" hidden><label>From <input id="start" type="datetime-local" step="1" max="${TIME_MAX}"></label><label>to <input id="end" type="datetime-local" step="1" max="${TIME_MAX}"></label></span>
<label>Step <input id="step" size="8" autocomplete="off" placeholder="auto"></label>
<label>Refresh <select id="refresh">${options(REFRESH)}</select></label>
<button type="button" id="add-query">Add query</button>
<button type="button" popovertarget="queries">History</button>
<button type="button" id="format">Format</button>
</div>
<ul id="metric-help" aria-label="Metric help"></ul>
<div id="queries" popover></div>
</form>
<div id="messages" role="status"></div>
<section id="result" hidden>
<div class="tabs"><div role="tablist" aria-label="Result">${VIEWS.map(([id, title]) => html`<button type="button" role="tab" id="tab-${id}" aria-controls="panel-${id}">${title}</button>`)}</div>
<label><input id="exemplars" type="checkbox" checked> Exemplars</label>
<details id="statistics" hidden><summary aria-live="polite"></summary><table></table></details></div>
${VIEWS.map(([id]) => html`<div role="tabpanel" id="panel-${id}" aria-labelledby="tab-${id}" hidden></div>`)}
</section>
<section id="names" hidden><h2>Begin with one of your metrics</h2><div id="name-groups"></div></section>
<div id="connect" hidden><section><h2>No series yet</h2><p>Point a Prometheus remote write at the address below. Series appear here automatically.</p></section>
${connectHelp(data)}</div>`;
}

function options(all: readonly (readonly [value: string, text: string])[]): Html[] {
  return all.map(([value, text]) => html`<option value="${value}">${text}</option>`);
}
