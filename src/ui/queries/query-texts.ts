/** Queries as both pages show them. */
import { timeText } from "../../base/time-text.ts";
import { durationText } from "../../promql/syntax/printer.ts";
import type { WindowedQuery } from "../../query/window.ts";
import type { QueryCaller } from "../../rpc/calls/queries.ts";
import { formatDuration, formatTime } from "../format.ts";
import { type Html, html } from "../html.ts";
import type { PageFrame } from "../layout.ts";
import type { Column } from "../sorted-table.ts";

export interface ShownQuery {
  readonly tenant: string;
  readonly request: WindowedQuery;
  /** Only the beginning of the text is known. */
  readonly isShortened: boolean;
}

/** In a table; the rest is behind the link, and in the JSON. */
const SHOWN_CHARACTERS_MAX = 300;

const HOUR_MS = 3_600_000;

export function queryText({ request: { query } }: Pick<ShownQuery, "request">): Html {
  const isLong = query.length > SHOWN_CHARACTERS_MAX;
  return html`<code class="query">${isLong ? `${query.slice(0, SHOWN_CHARACTERS_MAX)}…` : query}</code>`;
}

/** The text, as a link to Explore where all of it is known. */
export function queryLink({ pathPrefix, hasExplore }: PageFrame, shown: ShownQuery): Html {
  const text = queryText(shown);
  if (shown.isShortened || hasExplore !== true) return text;
  return html`<a href="${pathPrefix}/?${exploreSearch(shown)}" title="Show its plan in Explore, without running it again">${text}</a>`;
}

function exploreSearch({ tenant, request: { query, startMs, endMs, stepMs } }: ShownQuery): string {
  const isInstant = stepMs === 0;
  const parameters = new URLSearchParams({ query, tenant, view: "plan" });
  if (!isInstant) parameters.set("step", durationText(stepMs));
  parameters.set("start", isoTime(isInstant ? endMs - HOUR_MS : startMs));
  parameters.set("end", isoTime(endMs));
  return parameters.toString();
}

/** "" for what no calendar has: Explore then shows the last hour. */
function isoTime(timeMs: number): string {
  return timeText(timeMs, "");
}

/** "1d, every 1m". */
export function rangeText({ startMs, endMs, stepMs }: WindowedQuery): Html {
  const title = stepMs === 0 ? formatTime(endMs) : `${formatTime(startMs)} to ${formatTime(endMs)}`;
  const text =
    stepMs === 0 ? "instant" : `${formatDuration(endMs - startMs)}, every ${durationText(stepMs)}`;
  return html`<span title="${title}">${text}</span>`;
}

/** The credential, or else the address; below it, what Grafana says about the query. */
export function callerColumn<Row>(title: string, of: (row: Row) => QueryCaller): Column<Row> {
  const nameOf = ({ credential, clientAddress }: QueryCaller): string =>
    credential || clientAddress;
  return {
    key: "client",
    title,
    isDetail: true,
    sortBy: (row) => `${nameOf(of(row))} ${grafanaTexts(of(row)).join(" ")}`,
    cell: (row) => {
      const caller = of(row);
      const lines = grafanaTexts(caller).map((text) => html`<div class="soft">${text}</div>`);
      return html`<div class="caller" title="${caller.clientAddress} ${caller.userAgent}">${nameOf(caller)}${lines}</div>`;
    },
  };
}

function grafanaTexts(caller: QueryCaller): string[] {
  const parts = [
    ["User", caller.grafanaUser],
    ["Dashboard", caller.dashboardTitle || caller.dashboardUid],
    ["Panel", caller.panelTitle || caller.panelId],
  ] as const;
  return parts.filter(([, value]) => value !== "").map(([name, value]) => `${name}: ${value}`);
}

export const NODE_COLUMN: Column<{ readonly node: string }> = {
  key: "node",
  title: "Member",
  isDetail: true,
  sortBy: ({ node }) => node,
  cell: ({ node }) => node,
};

export function warningSections(warnings: readonly string[]): Html[] {
  return warnings.map((text) => html`<section class="notice" role="status">${text}</section>`);
}

/** A line for the tenant's limits that refuses the query from now on. */
export function blockingRule({ request }: ShownQuery): string {
  // JSON strings are YAML strings.
  return `- {pattern: ${JSON.stringify(request.query)}, reason: "too expensive"}`;
}
