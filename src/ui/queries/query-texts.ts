/** Queries as both pages show them. */
import { timeText } from "../../base/time-text.ts";
import { durationText } from "../../promql/syntax/printer.ts";
import type { WindowedQuery } from "../../query/window.ts";
import { formatDuration, formatTime } from "../format.ts";
import { type Html, html } from "../html.ts";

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
export function queryLink(pathPrefix: string, shown: ShownQuery): Html {
  const text = queryText(shown);
  if (shown.isShortened) return text;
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

/** A line for the tenant's limits that refuses the query from now on. */
export function blockingRule({ request }: ShownQuery): string {
  // JSON strings are YAML strings.
  return `- {pattern: ${JSON.stringify(request.query)}, reason: "too expensive"}`;
}
