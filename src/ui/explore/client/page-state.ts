/** What the page shows, as it stands in its address: so that it can be shared, kept, and gone back to. */

import { formatDuration } from "../../../base/duration.ts";
import { parseDuration } from "./durations.ts";
import { between, type TimeRange } from "./time-range.ts";

export const VIEWS = ["graph", "table", "plan", "timing"] as const;
export type View = (typeof VIEWS)[number];

export const QUERIES_MAX = 8;
/** A browser's timer overflows above this, and fires at once. */
const REFRESH_MAX_MS = 2 ** 31 - 1;

export interface NamedQuery {
  readonly text: string;
  /** Of its box. */
  readonly at: number;
  /** "B: ", or "" if there is only one box. */
  readonly prefix: string;
}

export function letterOf(at: number): string {
  return String.fromCharCode(65 + at);
}

/** Those that are not blank. */
export function namedQueries(queries: readonly string[]): NamedQuery[] {
  return queries
    .map((text, at) => ({ text, at, prefix: queries.length > 1 ? `${letterOf(at)}: ` : "" }))
    .filter(({ text }) => text.trim() !== "");
}

export interface PageState {
  /** One for each box, and at least one. */
  readonly queries: readonly string[];
  /** "" where there is only one. */
  readonly tenant: string;
  readonly view: View;
  readonly range: TimeRange;
  /** Undefined: one that fits the range. */
  readonly stepMs: number | undefined;
  /** 0: only when asked. */
  readonly refreshMs: number;
  readonly showsExemplars: boolean;
}

export const FIRST_STATE: PageState = {
  queries: [""],
  tenant: "",
  view: "graph",
  range: { kind: "last", lengthMs: 3_600_000 },
  stepMs: undefined,
  refreshMs: 0,
  showsExemplars: true,
};

/** What the address does not say, or says wrongly, is as at first. */
export function stateOfSearch(search: string): PageState {
  const parameters = new URLSearchParams(search);
  const duration = (name: string): number | undefined => parseDuration(parameters.get(name) ?? "");
  const refreshMs = duration("refresh") ?? 0;
  return {
    queries: parameters.has("query") ? parameters.getAll("query").slice(0, QUERIES_MAX) : [""],
    tenant: parameters.get("tenant") ?? "",
    view: VIEWS.find((view) => view === parameters.get("view")) ?? FIRST_STATE.view,
    range: rangeOf(parameters),
    stepMs: duration("step"),
    refreshMs: refreshMs <= REFRESH_MAX_MS ? refreshMs : 0,
    showsExemplars: parameters.get("exemplars") !== "off",
  };
}

/** "" or "?…"; only what differs from the first state. */
export function searchOfState(state: PageState): string {
  const { queries, tenant, view, range, stepMs, refreshMs, showsExemplars } = state;
  const parameters = new URLSearchParams();
  if (queries.join() !== "") for (const query of queries) parameters.append("query", query);
  if (tenant !== "") parameters.set("tenant", tenant);
  if (view !== FIRST_STATE.view) parameters.set("view", view);
  if (range.kind === "between") {
    parameters.set("start", new Date(range.startMs).toISOString());
    parameters.set("end", new Date(range.endMs).toISOString());
  } else {
    parameters.set("range", formatDuration(range.lengthMs));
  }
  if (stepMs !== undefined) parameters.set("step", formatDuration(stepMs));
  if (refreshMs > 0) parameters.set("refresh", formatDuration(refreshMs));
  if (!showsExemplars) parameters.set("exemplars", "off");
  return `?${parameters}`;
}

function rangeOf(parameters: URLSearchParams): TimeRange {
  const startMs = Date.parse(parameters.get("start") ?? "");
  const endMs = Date.parse(parameters.get("end") ?? "");
  if (Number.isFinite(startMs) && Number.isFinite(endMs)) return between(startMs, endMs);
  const lengthMs = parseDuration(parameters.get("range") ?? "");
  return lengthMs === undefined ? FIRST_STATE.range : { kind: "last", lengthMs };
}
