/** What queries have cost, as far back as the members remember: by text, by tenant, and one by one. */

import { callerFields } from "../../api/query-caller.ts";
import {
  type KnownQuery,
  QUERY_HISTORY_DEFAULTS,
  type QueryCost,
  type QueryShape,
} from "../../api/query-history.ts";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import { tenantsOf } from "../../query/tenants.ts";
import {
  formatAgo,
  formatBytes,
  formatCount,
  formatElapsed,
  formatNumberOf,
  formatShare,
  formatTime,
  rfc3339,
} from "../format.ts";
import { type Html, html } from "../html.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";
import { type Column, sortedTable } from "../sorted-table.ts";
import type { FinishedQueries, OnNode, QueriesPagesSource } from "./queries-source.ts";
import {
  blockingRule,
  callerColumn,
  NODE_COLUMN,
  queryLink,
  rangeText,
  type ShownQuery,
  warningSections,
} from "./query-texts.ts";
import { queriesTabs, STATISTICS_PATH } from "./tabs.ts";
import { viewerOf } from "./viewer.ts";

/** Of each table; the JSON has all. */
const ROWS_MAX = 100;

export function statisticsHandler(frame: PageFrame, source: QueriesPagesSource): PageHandler {
  return async (request, reply) => {
    const parameters = requestParameters(request);
    const finished = await source.finished({
      ...viewerOf(request),
      tenant: parameters.get("tenant") ?? undefined,
      recentMax: QUERY_HISTORY_DEFAULTS.recentMax,
    });
    const nowMs = source.nowMs();
    if (wantsJson(request)) {
      return reply.send({
        now: rfc3339(nowMs),
        queries: finished.shapes.map(shapeJson),
        recent: finished.recent.map(finishedJson),
        warnings: finished.warnings,
      });
    }
    const { isCluster } = source;
    const isOperator = request.seesAll;
    return sendPage(reply, frame, {
      title: "Query statistics",
      body: statisticsPage({ ...finished, frame, isCluster, isOperator, nowMs, parameters }),
      isLive: true,
      isWide: true,
    });
  };
}

function shapeJson(shape: QueryShape): object {
  const { last, count, failedCount, slowestMs } = shape;
  return {
    tenant: last.tenant,
    query: last.request.query,
    shortened: last.isShortened,
    count,
    failed: failedCount,
    slowest_ms: slowestMs,
    ...costJson(shape),
    last: rfc3339(last.endedAtMs),
    ...callerFields(last.caller),
  };
}

function finishedJson(query: OnNode<KnownQuery>): object {
  const { tenant, request, endedAtMs, error } = query;
  return {
    tenant,
    query: request.query,
    start: request.startMs / 1000,
    end: request.endMs / 1000,
    step: request.stepMs / 1000,
    ended: rfc3339(endedAtMs),
    ...costJson(query),
    error: error ?? null,
    node: query.node,
    ...callerFields(query.caller),
  };
}

function costJson(cost: QueryCost): object {
  return {
    wall_ms: cost.wallMs,
    cpu_ms: cost.cpuMs,
    samples: cost.samples,
    chunk_bytes: cost.chunkBytes,
    cached_steps: cost.cachedSteps,
    asked_steps: cost.askedSteps,
  };
}

interface StatisticsPageData extends FinishedQueries {
  readonly frame: PageFrame;
  readonly isCluster: boolean;
  /** Only an operator can block a query. */
  readonly isOperator: boolean;
  readonly nowMs: number;
  readonly parameters: URLSearchParams;
}

function statisticsPage(data: StatisticsPageData): Html {
  const { frame, shapes, recent, parameters } = data;
  const tenant = parameters.get("tenant");
  const head = html`<h1>Queries</h1>
${queriesTabs(frame.pathPrefix, STATISTICS_PATH)}${warningSections(data.warnings)}
${tenant === null ? undefined : html`<p data-key="tenant">Tenant <b>${tenant}</b>. <a href="?" data-stay>All tenants</a></p>`}`;
  if (shapes.length === 0) {
    return html`${head}<section data-key="none">No finished query is on record.</section>`;
  }
  const tenants = tenantCosts(shapes);
  const byCpu = [...shapes].sort((left, right) => right.cpuMs - left.cpuMs);
  return html`${head}
<section data-key="shapes"><h2>By expression</h2>${sortedTable(byCpu, {
    columns: shapeColumns(data),
    rowKey: ({ id }) => id,
    rowsMax: ROWS_MAX,
    parameters,
  })}</section>
${
  tenants.length < 2
    ? undefined
    : html`<section data-key="tenants"><h2>By tenant</h2>${sortedTable(tenants, {
        columns: TENANT_COLUMNS,
        rowKey: (row) => row.tenant,
        rowsMax: ROWS_MAX,
        parameters,
      })}</section>`
}
<section data-key="recent"><h2>Recent queries</h2>${sortedTable(recent, {
    columns: recentColumns(data),
    rowKey: ({ endedAtMs, tenant: name, request, wallMs }) =>
      `${endedAtMs} ${wallMs} ${name} ${request.query.slice(0, 50)}`,
    rowsMax: ROWS_MAX,
    parameters,
  })}</section>
<p class="soft" data-key="more">${data.isCluster ? "Of all members since their start: the" : "The"} last ${formatNumberOf(recent.length, "query", "queries")}, and totals for ${formatNumberOf(shapes.length, "expression", "expressions")}. At most ${ROWS_MAX} rows are shown; request this URL with <code>Accept: application/json</code> for all.</p>`;
}

interface TenantCost extends Sums {
  readonly tenant: string;
}

type Sums = QueryCost & Pick<QueryShape, "count" | "failedCount">;

function tenantCosts(shapes: readonly QueryShape[]): TenantCost[] {
  return [...Map.groupBy(shapes, ({ last }) => last.tenant)]
    .map(([tenant, own]) => {
      const sum = (name: keyof Sums): number => own.reduce((all, shape) => all + shape[name], 0);
      return {
        tenant,
        count: sum("count"),
        failedCount: sum("failedCount"),
        wallMs: sum("wallMs"),
        cpuMs: sum("cpuMs"),
        samples: sum("samples"),
        chunkBytes: sum("chunkBytes"),
        cachedSteps: sum("cachedSteps"),
        askedSteps: sum("askedSteps"),
      };
    })
    .sort((left, right) => right.cpuMs - left.cpuMs);
}

function shapeColumns({ frame, isOperator, nowMs }: StatisticsPageData): Column<QueryShape>[] {
  return [
    {
      key: "query",
      title: "Query",
      cell: ({ last }) =>
        html`${queryLink(frame, last)}${isOperator ? blockingHelp(last) : undefined}`,
    },
    tenantColumn(({ last }) => last.tenant),
    ...sumColumns<QueryShape>(),
    {
      key: "slowest",
      title: "Slowest",
      isNumber: true,
      sortBy: ({ slowestMs }) => slowestMs,
      cell: ({ slowestMs }) => formatElapsed(slowestMs),
    },
    {
      key: "last",
      title: "Last",
      isNumber: true,
      isDetail: true,
      sortBy: ({ last }) => last.endedAtMs,
      cell: ({ last }) => agoText(last.endedAtMs, nowMs),
    },
    callerColumn("Last client", ({ last }) => last.caller),
  ];
}

function blockingHelp(shown: ShownQuery): Html {
  // Any one of its tenants blocks a query across several.
  const [tenant] = tenantsOf(shown.tenant);
  const help = shown.isShortened
    ? html`The expression is too long to be stored. Block it with a regular expression that matches its beginning.`
    : html`Under <code>overrides: ${tenant}: blocked_queries:</code> in the runtime configuration:<pre>${blockingRule(shown)}</pre>`;
  return html`<details data-key="block"><summary>Block it</summary>${help}</details>`;
}

const TENANT_COLUMNS: readonly Column<TenantCost>[] = [
  tenantColumn((row: TenantCost) => row.tenant),
  ...sumColumns<TenantCost>(),
];

function sumColumns<Row extends Sums>(): Column<Row>[] {
  return [
    {
      key: "count",
      title: "Count",
      isNumber: true,
      sortBy: ({ count }) => count,
      cell: ({ count }) => formatCount(count),
    },
    {
      key: "failed",
      title: "Failed",
      isNumber: true,
      isDetail: true,
      sortBy: ({ failedCount }) => failedCount,
      cell: ({ failedCount }) =>
        failedCount === 0 ? "0" : html`<span class="bad">${formatCount(failedCount)}</span>`,
    },
    {
      key: "cpu",
      title: "CPU",
      isNumber: true,
      sortBy: ({ cpuMs }) => cpuMs,
      cell: ({ cpuMs }) => formatElapsed(cpuMs),
    },
    {
      key: "samples",
      title: "Samples",
      isNumber: true,
      isDetail: true,
      sortBy: ({ samples }) => samples,
      cell: ({ samples }) => formatCount(samples),
    },
    {
      key: "bytes",
      title: "Read",
      isNumber: true,
      isDetail: true,
      sortBy: ({ chunkBytes }) => chunkBytes,
      cell: ({ chunkBytes }) => formatBytes(chunkBytes),
    },
    {
      key: "cached",
      title: "From cache",
      isNumber: true,
      isDetail: true,
      sortBy: cachedShare,
      cell: (row) => (row.cachedSteps + row.askedSteps === 0 ? "–" : formatShare(cachedShare(row))),
    },
    {
      key: "mean",
      title: "Mean",
      isNumber: true,
      sortBy: ({ wallMs, count }) => wallMs / count,
      cell: ({ wallMs, count }) => formatElapsed(wallMs / count),
    },
  ];
}

/** 0 also where nothing was asked that could be there. */
function cachedShare({ cachedSteps, askedSteps }: QueryCost): number {
  return cachedSteps / Math.max(1, cachedSteps + askedSteps);
}

function tenantColumn<Row>(tenantOf: (row: Row) => string): Column<Row> {
  return {
    key: "tenant",
    title: "Tenant",
    sortBy: tenantOf,
    cell: (row) =>
      html`<a href="?${new URLSearchParams({ tenant: tenantOf(row) }).toString()}" data-stay>${tenantOf(row)}</a>`,
  };
}

function recentColumns({
  frame,
  isCluster,
  nowMs,
}: StatisticsPageData): Column<OnNode<KnownQuery>>[] {
  return [
    {
      key: "query",
      title: "Query",
      cell: (query) => queryLink(frame, query),
    },
    { ...tenantColumn<KnownQuery>(({ tenant }) => tenant), isDetail: true },
    {
      key: "range",
      title: "About",
      isDetail: true,
      sortBy: ({ request }) => request.endMs - request.startMs,
      cell: ({ request }) => rangeText(request),
    },
    {
      key: "ended",
      title: "Ended",
      isNumber: true,
      isDetail: true,
      sortBy: ({ endedAtMs }) => endedAtMs,
      cell: ({ endedAtMs }) => agoText(endedAtMs, nowMs),
    },
    {
      key: "time",
      title: "Took",
      isNumber: true,
      sortBy: ({ wallMs }) => wallMs,
      cell: ({ wallMs }) => formatElapsed(wallMs),
    },
    callerColumn("Client", ({ caller }) => caller),
    ...(isCluster ? [NODE_COLUMN] : []),
    {
      key: "outcome",
      title: "Outcome",
      sortBy: ({ error }) => error ?? "",
      cell: ({ error }) =>
        error === undefined
          ? html`<span class="good">succeeded</span>`
          : html`<span class="bad query">${error}</span>`,
    },
  ];
}

function agoText(timeMs: number, nowMs: number): Html {
  return html`<span title="${formatTime(timeMs)}">${formatAgo(nowMs - timeMs)}</span>`;
}
