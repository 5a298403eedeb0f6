/** The queries that this process has under way, each with a button that ends it. */

import type { FastifyRequest } from "fastify";
import type { ActiveQuery } from "../../api/active-queries.ts";
import { OpError } from "../../base/errors.ts";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import type { QueryStats } from "../../query/stats.ts";
import { FormGuard, TOKEN_FIELD } from "../form-guard.ts";
import { formatBytes, formatCount, formatElapsed, formatTime, rfc3339 } from "../format.ts";
import { type Html, html } from "../html.ts";
import { inItsForm } from "../json-errors.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import { redirectTo } from "../links.ts";
import type { FormHandlers, FormPagesOptions, PageHandler } from "../page-handler.ts";
import { type Column, sortedTable } from "../sorted-table.ts";
import { visibleTenants } from "../visible-tenants.ts";
import type { QueriesPagesSource } from "./queries-source.ts";
import { queryLink, rangeText } from "./query-texts.ts";
import { ACTIVE_PATH, queriesTabs } from "./tabs.ts";

/** More rows than this help nobody in a browser; the JSON has all. */
const ROWS_MAX = 500;

export function activeQueriesHandlers(
  { frame, formKey }: FormPagesOptions,
  source: QueriesPagesSource,
): FormHandlers {
  const guard = new FormGuard(formKey);
  const get: PageHandler = (request, reply) => {
    const queries = visibleQueries(source, request);
    const nowMs = source.nowMs();
    if (wantsJson(request)) {
      return reply.send({ now: rfc3339(nowMs), queries: queries.map(queryJson) });
    }
    const parameters = requestParameters(request);
    return sendPage(reply, frame, {
      title: "Queries",
      body: activePage({ frame, guard, queries, nowMs, parameters }),
      isLive: true,
      isWide: true,
    });
  };
  const post: PageHandler = (request, reply) =>
    inItsForm(request, reply, () => {
      const id = kill(source, guard, request);
      if (wantsJson(request)) return reply.send({ killed: id });
      return redirectTo(reply, frame.pathPrefix, ACTIVE_PATH);
    });
  return { get, post };
}

function visibleQueries(source: QueriesPagesSource, request: FastifyRequest): ActiveQuery[] {
  const isVisible = visibleTenants(request);
  return source.active.all().filter(({ call }) => isVisible(call.tenant));
}

/** `POST kill=ID` */
function kill(source: QueriesPagesSource, guard: FormGuard, request: FastifyRequest): string {
  const parameters = requestParameters(request);
  const id = parameters.get("kill") ?? "";
  if (id === "") throw new OpError("bad-request", "kill=<id of a query> is missing in the form");
  if (guard.isStale(request, parameters.get(TOKEN_FIELD), "kill", id)) {
    throw new OpError(
      "cross-site-request",
      "the page was out of date; nothing was done: reload it",
    );
  }
  const isVisible = visibleQueries(source, request).some((query) => query.id === id);
  if (!isVisible || !source.active.kill(id)) {
    throw new OpError(
      "query-unknown",
      `query ${id} is not running on this instance; it may have finished`,
    );
  }
  return id;
}

function queryJson({ id, op, clientAddress, userAgent, startedAtMs, call }: ActiveQuery): object {
  const { tenant, request, stats } = call;
  return {
    id,
    op,
    tenant,
    query: request?.query ?? null,
    start: request === undefined ? null : request.startMs / 1000,
    end: request === undefined ? null : request.endMs / 1000,
    step: request === undefined ? null : request.stepMs / 1000,
    started: rfc3339(startedAtMs),
    stage: stats.stage,
    pieces: { done: stats.pieces, wanted: stats.piecesWanted },
    series: stats.fetchedSeries,
    chunk_bytes: stats.fetchedChunkBytes,
    client_address: clientAddress,
    user_agent: userAgent,
  };
}

interface ActivePageData {
  readonly frame: PageFrame;
  readonly guard: FormGuard;
  readonly queries: readonly ActiveQuery[];
  readonly nowMs: number;
  readonly parameters: URLSearchParams;
}

function activePage(data: ActivePageData): Html {
  const { frame, queries, parameters } = data;
  const head = html`<h1>Queries</h1>
${queriesTabs(frame.pathPrefix, ACTIVE_PATH)}`;
  if (queries.length === 0) {
    return html`${head}<section data-key="none">No query is in flight in this process.</section>`;
  }
  const table = sortedTable(queries, {
    columns: columnsOf(data),
    rowKey: ({ id }) => id,
    rowsMax: ROWS_MAX,
    parameters,
  });
  return html`${head}<section data-key="table">${table}</section>
<p class="soft" data-key="more">Queries of this process only, oldest first. For JSON, request this URL with <code>Accept: application/json</code>.</p>`;
}

function columnsOf({ frame, guard, nowMs }: ActivePageData): Column<ActiveQuery>[] {
  return [
    {
      key: "query",
      title: "Query",
      cell: ({ call: { tenant, request } }) =>
        request === undefined
          ? html`<span class="soft">not read yet</span>`
          : queryLink(frame.pathPrefix, { tenant, request, isShortened: false }),
    },
    {
      key: "tenant",
      title: "Tenant",
      sortBy: ({ call }) => call.tenant,
      cell: ({ call }) => call.tenant,
    },
    {
      key: "age",
      title: "Duration",
      isNumber: true,
      sortBy: ({ startedAtMs }) => nowMs - startedAtMs,
      cell: ({ startedAtMs }) =>
        html`<span title="since ${formatTime(startedAtMs)}">${formatElapsed(nowMs - startedAtMs)}</span>`,
    },
    {
      key: "range",
      title: "About",
      isDetail: true,
      sortBy: ({ call: { request } }) => (request ? request.endMs - request.startMs : 0),
      cell: ({ call: { request } }) => (request === undefined ? "" : rangeText(request)),
    },
    {
      key: "stage",
      title: "Stage",
      isDetail: true,
      sortBy: ({ call }) => stageText(call.stats),
      cell: ({ call }) => stageText(call.stats),
    },
    {
      key: "series",
      title: "Series read",
      isNumber: true,
      isDetail: true,
      sortBy: ({ call }) => call.stats.fetchedSeries,
      cell: ({ call }) => formatCount(call.stats.fetchedSeries),
    },
    {
      key: "bytes",
      title: "Read",
      isNumber: true,
      isDetail: true,
      sortBy: ({ call }) => call.stats.fetchedChunkBytes,
      cell: ({ call }) => formatBytes(call.stats.fetchedChunkBytes),
    },
    {
      key: "client",
      title: "Client",
      isDetail: true,
      sortBy: ({ clientAddress }) => clientAddress,
      cell: ({ clientAddress, userAgent }) =>
        html`<span title="${userAgent}">${clientAddress}</span>`,
    },
    {
      key: "kill",
      title: "",
      cell: ({ id }) =>
        html`<form method="post" action="${frame.pathPrefix}${ACTIVE_PATH}"><input type="hidden" name="kill" value="${id}"><input type="hidden" name="${TOKEN_FIELD}" value="${guard.tokenFor("kill", id)}"><button type="submit" title="The client gets an error saying that an operator killed the query">Kill</button></form>`,
    },
  ];
}

const STAGES = {
  "query queue": "queued",
  "query execution": "fetching",
  "expression evaluation": "evaluating",
} as const;

function stageText({ stage, pieces, piecesWanted }: QueryStats): string {
  if (piecesWanted === 0) return STAGES[stage];
  return `${pieces} of ${piecesWanted} split queries`;
}
