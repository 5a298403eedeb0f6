/** The cardinality page of one tenant: whose it is, its form and its three views. */

import type { FastifyRequest } from "fastify";
import type { AnalysisCall, CardinalityAnalysis } from "../../api/cardinality-analysis.ts";
import { limitOf, selectorOf } from "../../api/cardinality-parameters.ts";
import { OpError } from "../../base/errors.ts";
import type { TimeSlicer } from "../../base/time-slicer.ts";
import { endedWith } from "../../http/disconnect.ts";
import { answerFor } from "../../http/errors.ts";
import { requestParameters } from "../../http/parameters.ts";
import type { TenancyOptions, TenantHook } from "../../http/tenancy.ts";
import { type Html, html } from "../html.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";
import { chosenTenant } from "../visible-tenants.ts";
import { growthView } from "./growth-view.ts";
import { hrefWith, type PageContext, selectorOfMatchers } from "./parts.ts";
import { seriesView } from "./series-view.ts";
import { usageView } from "./usage-view.ts";

export interface CardinalitySource extends TenancyOptions {
  readonly analysis: Pick<CardinalityAnalysis, "overview" | "growth" | "usage">;
  readonly slicer: TimeSlicer | undefined;
  /** Refuses requests while the process starts or stops. */
  readonly gate: TenantHook;
  readonly isCluster: boolean;
  /** To offer to a request that may read all. */
  tenants(): Promise<readonly string[]>;
}

type Options = readonly (readonly [value: string, text: string])[];

const VIEWS: Options = [
  ["", "Series"],
  ["growth", "Growth and churn"],
  ["usage", "Unused metrics"],
];
const LIMITS: Options = [
  ["", "20"],
  ["100", "100"],
  ["500", "500"],
];
const PERIODS: Options = [
  ["15m", "15 minutes"],
  ["", "hour"],
  ["6h", "6 hours"],
  ["1d", "day"],
  ["7d", "7 days"],
];
const UNUSED_FOR: Options = [
  ["", "as long as recorded"],
  ["1d", "1 day"],
  ["7d", "7 days"],
  ["30d", "30 days"],
  ["90d", "90 days"],
];
const TENANTS_OFFERED = 200;

export function cardinalityHandler(frame: PageFrame, source: CardinalitySource): PageHandler {
  return async (request, reply) => {
    const parameters = requestParameters(request);
    const tenant = tenantOf(request, source);
    const gone = endedWith(reply);
    let content: Html;
    try {
      if (tenant === undefined) content = await tenantChoice(request, source);
      else {
        const budget = source.slicer?.budgetFor(tenant, gone.signal);
        content = await view(
          { tenant, policy: request.policy, parameters, signal: gone.signal, budget },
          frame,
          source,
        );
      }
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      void reply.code(answerFor(error).status);
      content = html`<section class="notice bad" role="alert">${error.message}</section>`;
    }
    const shown = source.multitenancyEnabled ? (tenant ?? "") : undefined;
    const body = html`<div class="cardinality"><h1>Cardinality${shown && ` of ${shown}`}</h1>
${form(parameters, shown)}${tenant === undefined ? undefined : navigation(parameters, request)}${content}</div>`;
    return sendPage(reply, frame, { title: "Cardinality", isWide: true, body });
  };
}

/** The page shows series, so an operator too needs the scope of the API. */
function tenantOf(request: FastifyRequest, tenancy: TenancyOptions): string | undefined {
  const { caller } = request;
  if (caller?.scopes.has("read") === false) {
    throw new OpError("forbidden", `the credential "${caller.name}" lacks the scope read`);
  }
  return tenancy.multitenancyEnabled ? chosenTenant(request) : tenancy.noAuthTenant;
}

async function view(
  call: AnalysisCall,
  { pathPrefix }: PageFrame,
  source: CardinalitySource,
): Promise<Html> {
  const { analysis, isCluster, multitenancyEnabled } = source;
  const { parameters } = call;
  const context: PageContext = {
    pathPrefix,
    parameters,
    tenant: multitenancyEnabled ? call.tenant : "",
    matchers: selectorOf(parameters) ?? [],
    isCluster,
  };
  const name = parameters.get("view");
  const content =
    name === "growth"
      ? growthView(context, await analysis.growth(call))
      : name === "usage"
        ? usageView(context, await analysis.usage(call))
        : seriesView(context, await analysis.overview(call), limitOf(parameters));
  return html`${matcherChips(context)}${content}`;
}

async function tenantChoice(
  { namedTenants, policy }: FastifyRequest,
  source: CardinalitySource,
): Promise<Html> {
  const names = namedTenants ?? (policy === undefined ? await source.tenants() : []);
  const links = names
    .toSorted()
    .slice(0, TENANTS_OFFERED)
    .map(
      (tenant) =>
        html`<a class="button" href="?${new URLSearchParams({ tenant }).toString()}">${tenant}</a>`,
    );
  return html`<section><p>Enter a tenant${links.length > 0 ? ", or choose one" : ""}.</p><div class="lists">${links}</div></section>`;
}

function form(parameters: URLSearchParams, tenant: string | undefined): Html {
  const name = parameters.get("view") ?? "";
  const select = (title: string, key: string, options: Options): Html => {
    const current = parameters.get(key) ?? "";
    const all = options.some(([value]) => value === current)
      ? options
      : [...options, [current, current]];
    return html`<label>${title} <select name="${key}">${all.map(([value, text]) => html`<option value="${value}"${value === current ? html` selected` : undefined}>${text}</option>`)}</select></label>`;
  };
  return html`<form class="find" method="get"><input type="hidden" name="view" value="${name}">
${tenant === undefined ? undefined : html`<label>Tenant <input name="tenant" value="${tenant}" spellcheck="false" required></label>`}
<label class="selector">Selector <input name="selector" value="${parameters.get("selector") ?? ""}" placeholder="{job=&quot;node&quot;}" spellcheck="false" autocapitalize="off"></label>
${name === "growth" ? select("In the last", "period", PERIODS) : undefined}
${name === "usage" ? select("Unread for", "unused_for", UNUSED_FOR) : undefined}
${select("Rows", "limit", LIMITS)}<button>Show</button></form>`;
}

function navigation(parameters: URLSearchParams, { policy }: FastifyRequest): Html {
  // The use of metrics is recorded for the whole tenant.
  const views = VIEWS.filter(([name]) => name !== "usage" || policy === undefined);
  const current = parameters.get("view") ?? "";
  return html`<nav class="lists" aria-label="Views">${views.map(
    ([name, text]) =>
      html`<a class="button" href="${hrefWith({ parameters }, { view: name, label: "" })}"${name === current ? html` aria-current="page"` : undefined}>${text}</a>`,
  )}</nav>`;
}

/** The way back up from a drill-down. */
function matcherChips(context: PageContext): Html | undefined {
  const { matchers } = context;
  if (matchers.length === 0) return undefined;
  return html`<div class="lists"><span class="soft">Only</span>${matchers.map((matcher) => {
    const selector = selectorOfMatchers(matchers.filter((other) => other !== matcher));
    const text = selectorOfMatchers([matcher]).slice(1, -1);
    return html`<a class="button chip" href="${hrefWith(context, { selector })}" aria-label="Remove ${text}">${text} ✕</a>`;
  })}</div>`;
}
