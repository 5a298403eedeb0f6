/** The rules and alerts page: which tenant a request is about, and the list of tenants. */

import type { FastifyReply } from "fastify";
import { OpError } from "../../base/errors.ts";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import type { RuleGroups } from "../../query/rules-service.ts";
import { formatCount } from "../format.ts";
import { type Html, html } from "../html.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";
import type { Column } from "../sorted-table.ts";
import { verdictCard } from "../verdict.ts";
import { chosenTenant, hasSeveralTenants, visibleTenants } from "../visible-tenants.ts";
import { pagedTable } from "./paged-table.ts";
import type { RuledTenant, RulesPageSource } from "./rules-source.ts";
import { tenantRules } from "./tenant-rules.ts";

export function rulesHandler(frame: PageFrame, source: RulesPageSource): PageHandler {
  const { onlyTenant } = source;
  const send = (reply: FastifyReply, body: Html): FastifyReply =>
    sendPage(reply, frame, { title: "Rules and alerts", isLive: true, isWide: true, body });
  return async (request, reply) => {
    const parameters = requestParameters(request);
    // A program that names no tenant in the URL gets the list, however short.
    const isList = wantsJson(request) && !parameters.get("tenant");
    const tenant = onlyTenant ?? (isList ? undefined : chosenTenant(request));
    if (tenant === undefined) {
      const isVisible = visibleTenants(request);
      const tenants = source.tenants()?.filter((one) => isVisible(one.tenant));
      if (wantsJson(request)) return reply.send({ tenants: tenants ?? null });
      return send(reply, tenantList(tenants, parameters));
    }
    const found = groupsOf(source, tenant, parameters, reply);
    if (wantsJson(request)) return reply.send({ tenant, ...(await found) });
    const body = await found.then(
      (groups) => tenantRules(groups, { frame, tenant, parameters, nowMs: source.nowMs() }),
      (error: unknown) => {
        if (!(error instanceof OpError) || error.code !== "ruler-unavailable") throw error;
        void reply.code(503);
        const advice = ["Check the rulers' ring page and their logs."];
        const title = "No ruler responds";
        return verdictCard({ tone: "bad", title, facts: [error.message], advice });
      },
    );
    const back = hasSeveralTenants(request) ? html` · <a href="?">All tenants</a>` : undefined;
    const whose = html`<p class="soft" data-key="tenant">Tenant <b>${tenant}</b>${back}</p>`;
    return send(reply, html`${HEADING}${onlyTenant === undefined ? whose : undefined}${body}`);
  };
}

const HEADING = html`<h1>Rules and alerts</h1>`;

function groupsOf(
  { rules }: RulesPageSource,
  tenant: string,
  parameters: URLSearchParams,
  reply: FastifyReply,
): Promise<RuleGroups> {
  const closed = new AbortController();
  reply.raw.once("close", () => closed.abort());
  const names = { files: parameters.getAll("namespace"), groups: parameters.getAll("group") };
  return rules.groups(
    tenant,
    { ...names, type: "", rules: [], excludeAlerts: false },
    closed.signal,
  );
}

const TENANT_COLUMNS: readonly Column<RuledTenant>[] = [
  {
    key: "tenant",
    title: "Tenant",
    sortBy: ({ tenant }) => tenant,
    cell: ({ tenant }) =>
      html`<a href="?${new URLSearchParams({ tenant }).toString()}">${tenant}</a>`,
  },
  {
    key: "groups",
    title: "Groups",
    isNumber: true,
    sortBy: ({ groups }) => groups,
    cell: ({ groups }) => formatCount(groups),
  },
  {
    key: "problems",
    title: "Not loaded",
    isNumber: true,
    sortBy: ({ problems }) => problems,
    cell: ({ problems }) =>
      problems === 0 ? "0" : html`<b class="bad">${formatCount(problems)}</b>`,
  },
];

function tenantList(
  tenants: readonly RuledTenant[] | undefined,
  parameters: URLSearchParams,
): Html {
  const form = html`<form class="find" data-key="find"><label>Tenant <input name="tenant" required></label> <button>Show</button></form>`;
  if (tenants === undefined || tenants.length === 0) {
    const text =
      tenants === undefined
        ? "Only a ruler that has loaded the rules can list their tenants. Enter a tenant's name."
        : "No tenant has rules yet. Add them in Grafana, or with muninn tool rules sync.";
    return html`${HEADING}${form}<section data-key="none">${text}</section>`;
  }
  const rows = tenants.toSorted(
    (a, b) => b.problems - a.problems || (a.tenant < b.tenant ? -1 : 1),
  );
  const table = pagedTable(rows, {
    columns: TENANT_COLUMNS,
    rowKey: ({ tenant }) => tenant,
    parameters,
  });
  return html`${HEADING}${form}<section data-key="tenants">${table}</section>`;
}
