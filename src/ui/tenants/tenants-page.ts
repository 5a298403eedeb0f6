/** Tenants: their usage against their limits, what was rejected, and their heads in this process. */

import type { FastifyRequest } from "fastify";
import { stringify } from "yaml";
import { OpError } from "../../base/errors.ts";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import { formatBytes, formatCount, formatRate, formatShare, formatTime } from "../format.ts";
import { type Html, html } from "../html.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";
import { type Column, sortedTable } from "../sorted-table.ts";
import type {
  ClusterRejections,
  ClusterUsage,
  HealthSource,
  TenantView,
  Usage,
  UsageSource,
} from "../views.ts";
import {
  chosenTenant,
  hasSeveralTenants,
  visibleLimits,
  visibleTenants,
} from "../visible-tenants.ts";
import {
  cardinalityLink,
  rejectionJson,
  rejectionsSection,
  tenantLink,
} from "./rejections-table.ts";
import {
  type SeriesDeletionsSource,
  seriesDeletionsJson,
  seriesDeletionsSection,
} from "./series-deletions.ts";

/** Of each table. Its order is applied first, so every tenant can be brought to the top. */
const ROWS_MAX = 200;
const NEAR_LIMIT = 0.8;
const WHOLE_TENANT =
  "Usage, rejections, rules and alerts concern a whole tenant, and this request may see only some of its series.";

export interface TenantsSources {
  tenants(): Promise<readonly TenantView[]> | readonly TenantView[];
  userLimits(tenant: string): Readonly<Record<string, unknown>>;
  readonly health?: HealthSource | undefined;
  readonly usage?: UsageSource | undefined;
  readonly seriesDeletions?: SeriesDeletionsSource | undefined;
  readonly isCluster: boolean;
  readonly cardinalityPath: string | undefined;
}

export function tenantsHandler(frame: PageFrame, sources: TenantsSources): PageHandler {
  return async (request, reply) => {
    const { health } = sources;
    const tenant = chosenTenant(request);
    if (request.policy !== undefined) {
      if (wantsJson(request))
        throw new OpError("forbidden", `${WHOLE_TENANT} Its limits are at /api/v1/user_limits.`);
      const body = onlyLimits(sources, tenant, request);
      return sendPage(reply, frame, { title: "Tenants", isWide: true, body });
    }
    if (wantsJson(request)) {
      const rejected = await visibleRejections(sources, request);
      const own = rejected && {
        node: health?.node,
        rejections: rejected.rejections.map(rejectionJson),
        warnings: rejected.warnings,
      };
      const deletions =
        tenant === undefined
          ? undefined
          : seriesDeletionsJson(tenant, await sources.seriesDeletions?.(tenant));
      return reply.send({ tenants: await visibleHeads(sources, request), ...own, ...deletions });
    }
    const body = await (tenant === undefined
      ? allTenants(sources, request)
      : oneTenant(sources, tenant, request));
    return sendPage(reply, frame, { title: "Tenants", isLive: true, isWide: true, body });
  };
}

async function visibleHeads(
  sources: TenantsSources,
  request: FastifyRequest,
): Promise<TenantView[]> {
  const isVisible = visibleTenants(request);
  return (await sources.tenants()).filter(({ tenant }) => isVisible(tenant));
}

async function visibleRejections(
  { health }: TenantsSources,
  request: FastifyRequest,
): Promise<ClusterRejections | undefined> {
  const only = hasSeveralTenants(request) ? undefined : request.namedTenants?.[0];
  const found = await health?.clusterRejections(only);
  const isVisible = visibleTenants(request);
  return (
    found && { ...found, rejections: found.rejections.filter(({ tenant }) => isVisible(tenant)) }
  );
}

async function allTenants(sources: TenantsSources, request: FastifyRequest): Promise<Html> {
  const parameters = requestParameters(request);
  const [usage, rejected] = await Promise.all([
    sources.usage?.cluster(),
    visibleRejections(sources, request),
  ]);
  const heads = await visibleHeads(sources, request);
  const names = new Set([
    ...(request.namedTenants ?? usage?.tenants ?? []),
    ...heads.map(({ tenant }) => tenant),
    ...(rejected?.rejections.map(({ tenant }) => tenant) ?? []),
  ]);
  names.delete("");
  const isEmpty = names.size === 0 && !usage?.warnings.length && !rejected?.warnings.length;
  return html`<h1>Tenants</h1>
${warnings(usage)}
${isEmpty ? html`<section><p>No tenant has sent anything yet.${request.seesAll ? html` The <a href="../status">status page</a> shows how.` : undefined}</p></section>` : undefined}
${rejections(sources, rejected)}
${usage && names.size > 0 ? usageSection(usage, [...names], parameters) : undefined}
${headsSection(sources, heads, parameters)}`;
}

async function oneTenant(
  sources: TenantsSources,
  tenant: string,
  request: FastifyRequest,
): Promise<Html> {
  const [usage, details = [], rejected, deletions] = await Promise.all([
    sources.usage?.cluster(),
    sources.usage?.details(tenant),
    sources.health?.clusterRejections(tenant),
    sources.seriesDeletions?.(tenant),
  ]);
  const own = usage?.of(tenant);
  const rows = own && [
    { title: "Series in memory", setting: "max_global_series_per_user", ...own.series },
    { title: "Samples stored per second", setting: "ingestion_rate", ...own.samplesPerSecond },
    ...details,
  ];
  const heads = (await sources.tenants()).filter((view) => view.tenant === tenant);
  const back = html`<p class="soft" data-key="back"><a href="?">All tenants</a></p>`;
  return html`<h1>Tenant ${tenant}</h1>${hasSeveralTenants(request) ? back : undefined}
${warnings(usage)}
${rejections(sources, rejected)}
${seriesDeletionsSection(tenant, deletions)}
<section data-key="usage"><h2>Usage and limits</h2><p class="soft">Across all ingesters unless a row says otherwise. An operator changes a limit under <code>overrides</code> in the runtime configuration, or for all tenants under <code>limits</code>.</p>
<div class="scroll"><table><thead><tr><th>What</th><th>Usage</th><th>Limit</th></tr></thead><tbody>
${rows?.map((row) => html`<tr><td class="long">${row.title}</td><td>${meter(row)}</td><td><code>${row.setting}</code></td></tr>`)}
</tbody></table></div><p>${cardinalityLink(sources.cardinalityPath, tenant)}</p></section>
${limitsSection(sources, tenant, request)}
${headsSection(sources, heads, requestParameters(request))}`;
}

/** For a request with a label policy. */
function onlyLimits(
  sources: TenantsSources,
  tenant: string | undefined,
  request: FastifyRequest,
): Html {
  const { namedTenants = [] } = request;
  const notice = html`<section class="notice">${WHOLE_TENANT}</section>`;
  if (tenant !== undefined)
    return html`<h1>Tenant ${tenant}</h1>${notice}${limitsSection(sources, tenant, request)}`;
  return html`<h1>Tenants</h1>${notice}<form class="find"><label>Tenant <input name="tenant" required></label> <button>Show its limits</button></form>
<div class="lists">${namedTenants.slice(0, ROWS_MAX).map(tenantLink)}</div>`;
}

/** What `/api/v1/user_limits` returns. */
function limitsSection(sources: TenantsSources, tenant: string, request: FastifyRequest): Html {
  const { limits_without_effect: _inert, ...limits } = visibleLimits(
    request,
    sources.userLimits(tenant),
  );
  const isOpen = request.policy !== undefined;
  return html`<section data-key="limits"><details${isOpen ? html` open` : undefined}><summary>All limits in force</summary><pre class="wrapped">${stringify(limits)}</pre></details></section>`;
}

function warnings(usage: ClusterUsage | undefined): Html[] | undefined {
  return usage?.warnings.map(
    (text) => html`<section class="notice" role="status">${text}</section>`,
  );
}

function rejections(
  sources: TenantsSources,
  rejected: ClusterRejections | undefined,
): Html | undefined {
  const { health } = sources;
  if (health === undefined || rejected === undefined) return undefined;
  return rejectionsSection({
    ...sources,
    health,
    ...rejected,
    limitsOf: (name) => sources.userLimits(name),
  });
}

function fullness({ used = 0, limit }: Usage): number {
  return limit > 0 ? used / limit : 0;
}

function meter(usage: Usage): Html {
  const { used, limit } = usage;
  const usedText = used === undefined ? "unknown" : formatRate(used);
  if (limit <= 0 && usage.isZeroStrict === true)
    return html`${usedText} <span class="bad">of 0 (0 is not unlimited)</span>`;
  if (limit <= 0) return html`${usedText} <span class="soft">(no limit)</span>`;
  if (used === undefined)
    return html`${usedText} <span class="soft">of ${formatRate(limit)}</span>`;
  const share = usedText === "0" ? 0 : fullness(usage);
  const tone = share >= 1 ? "bad" : share >= NEAR_LIMIT ? "warn" : "soft";
  const width = Math.min(100, Math.round(share * 100));
  return html`<svg class="bar ${tone}" viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true"><rect width="${width}" height="1"/></svg>${usedText} <span class="${tone}">of ${formatRate(limit)} (${formatShare(share)})</span>`;
}

function usageSection(usage: ClusterUsage, names: string[], parameters: URLSearchParams): Html {
  const rows = names.map((tenant) => ({ tenant, ...usage.of(tenant) }));
  type Row = (typeof rows)[number];
  const fullest = (row: Row): number =>
    Math.max(fullness(row.series), fullness(row.samplesPerSecond));
  rows.sort((a, b) => fullest(b) - fullest(a) || a.tenant.localeCompare(b.tenant));
  const column = (key: string, title: string, of: (row: Row) => Usage): Column<Row> => ({
    key,
    title,
    sortBy: (row) => -(of(row).used ?? 0),
    cell: (row) => meter(of(row)),
  });
  return html`<section data-key="usage"><h2>Usage and limits</h2><p class="soft">Across all ingesters, each series counted once; nearest to a limit first. Choose a tenant for its other limits.</p>
${table(rows, parameters, [
  tenantColumn(),
  column("used", "Series in memory", (row) => row.series),
  column("rate", "Samples stored per second", (row) => row.samplesPerSecond),
])}</section>`;
}

function headsSection(
  { health }: TenantsSources,
  heads: readonly TenantView[],
  parameters: URLSearchParams,
): Html | undefined {
  if (heads.length === 0) return undefined;
  const largestFirst = heads.toSorted((a, b) => b.seriesCount - a.seriesCount);
  return html`<section data-key="table"><h2>In the ingester of ${health?.node ?? "this process"}</h2>${table(largestFirst, parameters, HEAD_COLUMNS)}</section>`;
}

function table<Row extends { readonly tenant: string }>(
  rows: readonly Row[],
  parameters: URLSearchParams,
  columns: readonly Column<Row>[],
): Html {
  const left =
    rows.length > ROWS_MAX
      ? html`<p class="soft">The first ${ROWS_MAX} of ${formatCount(rows.length)}. Add <code>?tenant=NAME</code> to the address for another one.</p>`
      : undefined;
  return html`${sortedTable(rows, { columns, rowKey: ({ tenant }) => tenant, parameters, rowsMax: ROWS_MAX })}${left}`;
}

function tenantColumn(): Column<{ readonly tenant: string }> {
  return {
    key: "tenant",
    title: "Tenant",
    sortBy: ({ tenant }) => tenant,
    cell: ({ tenant }) => tenantLink(tenant),
  };
}

const HEAD_COLUMNS: readonly Column<TenantView>[] = [
  tenantColumn(),
  {
    key: "series",
    title: "Series",
    isNumber: true,
    sortBy: (view) => view.seriesCount,
    cell: (view) => formatCount(view.seriesCount),
  },
  {
    key: "samples",
    title: "Samples received here",
    isNumber: true,
    sortBy: (view) => view.samplesCount,
    cell: (view) => formatCount(view.samplesCount),
  },
  {
    key: "oldest",
    title: "Oldest sample in the head",
    isDetail: true,
    sortBy: (view) => view.minTimeMs ?? 0,
    cell: (view) => formatTime(view.minTimeMs),
  },
  {
    key: "newest",
    title: "Newest",
    sortBy: (view) => view.maxTimeMs ?? 0,
    cell: (view) => formatTime(view.maxTimeMs),
  },
  {
    key: "memory",
    title: "Memory",
    isNumber: true,
    sortBy: (view) => view.memoryBytes,
    cell: (view) => formatBytes(view.memoryBytes),
  },
];
