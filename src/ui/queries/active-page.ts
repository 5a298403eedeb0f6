/** The queries under way on all members, each with a button that ends it. */

import { callerFields } from "../../api/query-caller.ts";
import { OpError } from "../../base/errors.ts";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import type { RunningQuery } from "../../rpc/calls/queries.ts";
import { formatBytes, formatCount, formatElapsed, formatTime, rfc3339 } from "../format.ts";
import { type Html, html } from "../html.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import { redirectTo } from "../links.ts";
import type { FormHandlers, PageHandler } from "../page-handler.ts";
import { type Column, sortedTable } from "../sorted-table.ts";
import type { OnNode, QueriesPagesSource, RunningQueries } from "./queries-source.ts";
import { callerColumn, NODE_COLUMN, queryLink, rangeText, warningSections } from "./query-texts.ts";
import { ACTIVE_PATH, queriesTabs } from "./tabs.ts";
import { viewerOf } from "./viewer.ts";

/** More rows than this help nobody in a browser; the JSON has all. */
const ROWS_MAX = 500;
const ID = /^[0-9A-Z]{26}$/;

export function activeQueriesHandlers(frame: PageFrame, source: QueriesPagesSource): FormHandlers {
  const get: PageHandler = async (request, reply) => {
    const { queries, warnings } = await source.running(viewerOf(request));
    const nowMs = source.nowMs();
    if (wantsJson(request)) {
      return reply.send({ now: rfc3339(nowMs), queries: queries.map(queryJson), warnings });
    }
    const parameters = requestParameters(request);
    const { isCluster } = source;
    return sendPage(reply, frame, {
      title: "Queries",
      body: activePage({ frame, isCluster, queries, warnings, nowMs, parameters }),
      isLive: true,
      isWide: true,
    });
  };
  // The ID is the form's token: no other site can know it, and every member accepts it.
  const post: PageHandler = async (request, reply) => {
    const id = requestParameters(request).get("kill") ?? "";
    if (id === "") throw new OpError("bad-request", "kill=<id of a query> is missing in the form");
    if (!ID.test(id)) throw new OpError("query-unknown", "kill= is not the id of a query");
    await source.cancel(viewerOf(request), id);
    if (wantsJson(request)) return reply.send({ killed: id });
    return redirectTo(reply, frame.pathPrefix, ACTIVE_PATH);
  };
  return { get, post };
}

function queryJson(query: OnNode<RunningQuery>): object {
  const { id, op, tenant, node, request, stage } = query;
  return {
    id,
    op,
    tenant,
    node,
    query: request?.query ?? null,
    shortened: query.isShortened,
    start: request === undefined ? null : request.startMs / 1000,
    end: request === undefined ? null : request.endMs / 1000,
    step: request === undefined ? null : request.stepMs / 1000,
    started: rfc3339(query.startedAtMs),
    stage,
    pieces: { done: query.pieces, wanted: query.piecesWanted },
    series: query.fetchedSeries,
    chunk_bytes: query.fetchedChunkBytes,
    ...callerFields(query.caller),
  };
}

interface ActivePageData extends RunningQueries {
  readonly frame: PageFrame;
  readonly isCluster: boolean;
  readonly nowMs: number;
  readonly parameters: URLSearchParams;
}

function activePage(data: ActivePageData): Html {
  const { frame, queries, warnings, parameters } = data;
  const head = html`<h1>Queries</h1>
${queriesTabs(frame.pathPrefix, ACTIVE_PATH)}${warningSections(warnings)}`;
  if (queries.length === 0) {
    return html`${head}<section data-key="none">No query is in flight${warnings.length > 0 ? " on the other members" : ""}.</section>`;
  }
  const table = sortedTable(queries, {
    columns: columnsOf(data),
    rowKey: ({ id }) => id,
    rowsMax: ROWS_MAX,
    parameters,
  });
  const cut =
    queries.length > ROWS_MAX ? ` ${ROWS_MAX} of ${formatCount(queries.length)} are shown.` : "";
  return html`${head}<section data-key="table">${table}</section>
<p class="soft" data-key="more">${data.isCluster ? "Of all members, oldest" : "Oldest"} first.${cut} For JSON, request this URL with <code>Accept: application/json</code>.</p>`;
}

function columnsOf({ frame, isCluster, nowMs }: ActivePageData): Column<OnNode<RunningQuery>>[] {
  return [
    {
      key: "query",
      title: "Query",
      cell: ({ request, ...query }) =>
        request === undefined
          ? html`<span class="soft">not read yet</span>`
          : queryLink(frame, { ...query, request }),
    },
    {
      key: "tenant",
      title: "Tenant",
      sortBy: ({ tenant }) => tenant,
      cell: ({ tenant }) => tenant,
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
      sortBy: ({ request }) => (request ? request.endMs - request.startMs : 0),
      cell: ({ request }) => (request === undefined ? "" : rangeText(request)),
    },
    { key: "stage", title: "Stage", isDetail: true, sortBy: stageText, cell: stageText },
    {
      key: "series",
      title: "Series read",
      isNumber: true,
      isDetail: true,
      sortBy: ({ fetchedSeries }) => fetchedSeries,
      cell: ({ fetchedSeries }) => formatCount(fetchedSeries),
    },
    {
      key: "bytes",
      title: "Read",
      isNumber: true,
      isDetail: true,
      sortBy: ({ fetchedChunkBytes }) => fetchedChunkBytes,
      cell: ({ fetchedChunkBytes }) => formatBytes(fetchedChunkBytes),
    },
    callerColumn("Client", ({ caller }) => caller),
    ...(isCluster ? [NODE_COLUMN] : []),
    {
      key: "kill",
      title: "",
      cell: ({ id }) =>
        html`<form method="post" action="${frame.pathPrefix}${ACTIVE_PATH}"><input type="hidden" name="kill" value="${id}"><button type="submit" title="The client gets an error saying that the query was canceled">Kill</button></form>`,
    },
  ];
}

const STAGES: Readonly<Record<string, string>> = {
  "query queue": "queued",
  "query execution": "fetching",
  "expression evaluation": "evaluating",
};

function stageText({ stage, pieces, piecesWanted }: RunningQuery): string {
  if (piecesWanted === 0) return STAGES[stage] ?? stage;
  return `${pieces} of ${piecesWanted} split queries`;
}
