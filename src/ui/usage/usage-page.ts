/** /usage: what each tenant stored, queried and had rejected, day by day. */
import type { FastifyRequest } from "fastify";
import { OpError } from "../../base/errors.ts";
import { endedWith } from "../../http/disconnect.ts";
import { answerFor } from "../../http/errors.ts";
import { requestParameters } from "../../http/parameters.ts";
import { ESCAPED_STAR } from "../../http/tenancy.ts";
import { dayOf, daysBetween } from "../../metering/calendar.ts";
import {
  monthsOf,
  type UsageDay,
  type UsageFigures,
  type UsageQuery,
} from "../../metering/report.ts";
import { formatBytes, formatCount, formatElapsed } from "../format.ts";
import { type Html, html } from "../html.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";
import { chosenTenant, hasSeveralTenants, visibleTenants } from "../visible-tenants.ts";
import { usageCsv } from "./usage-csv.ts";
import { type Graph, usageGraph } from "./usage-graph.ts";
import { formatOf, rangeOf } from "./usage-request.ts";

export interface UsagePageSource {
  nowMs(): number;
  /** Returns the time at which each deleted tenant was last erased. */
  deletedTenants(signal: AbortSignal): Promise<ReadonlyMap<string, number>>;
  read(query: UsageQuery, signal: AbortSignal): Promise<UsageDay[]>;
}

interface Report {
  readonly tenant: string | undefined;
  readonly start: string;
  readonly end: string;
  readonly days: readonly UsageDay[];
  readonly warnings: readonly string[];
}

/** Of each table. JSON and CSV have all. */
const ROWS_SHOWN = 500;

const formatSeconds = (seconds: number): string => formatElapsed(seconds * 1000);

const GRAPHS: readonly Graph[] = [
  { title: "Samples stored", amountOf: (row) => row.samples, format: formatCount },
  { title: "Active series", amountOf: (row) => row.series, format: formatCount },
  { title: "In the bucket", amountOf: (row) => row.bucket_bytes, format: formatBytes },
  { title: "Query CPU", amountOf: (row) => row.query_cpu_seconds, format: formatSeconds },
];

export function usageHandler(frame: PageFrame, source: UsagePageSource): PageHandler {
  return async (request, reply) => {
    const format = formatOf(request);
    const read = async (): Promise<Report> => {
      const tenant = chosenTenant(request);
      const range = rangeOf(requestParameters(request), source.nowMs());
      const isWanted =
        tenant === undefined ? visibleTenants(request) : (one: string) => one === tenant;
      const { signal } = endedWith(reply);
      const days = await source.read({ ...range, isWanted }, signal);
      const erased = request.seesAll ? new Map() : await source.deletedTenants(signal);
      return { tenant, ...range, ...withoutFormerOwners(days, erased) };
    };
    if (format !== "html") {
      const { start, end, days, warnings } = await read();
      void reply.header("cache-control", "no-store");
      if (format === "json") {
        const months = monthsOf(days);
        return reply.send({ start, end, months, days, ...(warnings.length > 0 && { warnings }) });
      }
      return reply
        .type("text/csv; charset=utf-8")
        .header("content-disposition", `attachment; filename="usage-${start}-${end}.csv"`)
        .send(usageCsv(days));
    }
    let content: Html;
    try {
      const report = await read();
      const notices = report.warnings.map(
        (text) => html`<section class="notice" role="status">${text}</section>`,
      );
      content = html`${heading(request, report)}${notices}${view(report)}`;
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      void reply.code(answerFor(error).status);
      const asked = Object.fromEntries(requestParameters(request));
      content = html`${heading(request, asked)}<section class="notice bad" role="alert">${error.message}</section>`;
    }
    const body = html`<div class="usage">${content}</div>`;
    return sendPage(reply, frame, { title: "Usage", isWide: true, body });
  };
}

/** A deleted tenant's ID may have a new owner. The day of the deletion is left out too, because its figures may be of both. */
function withoutFormerOwners(
  all: readonly UsageDay[],
  erasedAtMs: ReadonlyMap<string, number>,
): Pick<Report, "days" | "warnings"> {
  const warnings = new Set<string>();
  const days = all.filter(({ tenant, day }) => {
    const atMs = erasedAtMs.get(tenant);
    if (atMs === undefined || day > dayOf(atMs)) return true;
    warnings.add(
      `The usage of ${tenant} up to ${dayOf(atMs)}, when a tenant with this ID was deleted, is shown only to operators.`,
    );
    return false;
  });
  return { days, warnings: [...warnings] };
}

function heading(request: FastifyRequest, { tenant, start, end }: Partial<Report>): Html {
  const choice = html`<label>Tenant <input name="tenant" value="${tenant && inUrl(tenant)}" placeholder="all"></label>`;
  return html`<h1>Usage${tenant && ` of ${tenant}`}</h1>
<form class="find" method="get">${hasSeveralTenants(request) ? choice : undefined}
<label>From <input type="date" name="start" value="${start}"></label>
<label>To <input type="date" name="end" value="${end}"></label>
<button type="submit">Show</button></form>`;
}

function view({ tenant, start, end, days }: Report): Html {
  if (days.length === 0) {
    return html`<section>Nothing is recorded for these days. Samples are counted once their blocks are in the bucket, within about three hours.</section>`;
  }
  const link = (text: string, more: Record<string, string>): Html => {
    const query = new URLSearchParams({
      ...(tenant && { tenant: inUrl(tenant) }),
      start,
      end,
      ...more,
    });
    return html`<a href="?${query.toString()}">${text}</a>`;
  };
  const whose = (name: string): Html | undefined =>
    tenant !== undefined
      ? undefined
      : html`<td class="name">${name === "" ? html`<span class="soft">unknown</span>` : link(name, { tenant: inUrl(name) })}</td>`;
  const tenantHead = tenant === undefined ? html`<th>Tenant</th>` : undefined;
  const byDay = Map.groupBy(days, ({ day }) => day);
  const newest = days.toSorted((a, b) => b.day.localeCompare(a.day));
  const months = table(
    "Months",
    html`<th>Month</th>${tenantHead}${figureHeads("Series, highest day", "In the bucket, mean")}`,
    monthsOf(days),
    (row) => html`<td>${row.month}</td>${whose(row.tenant)}${figures(row)}`,
  );
  const rejections = table(
    "Rejections",
    html`<th>Day</th>${tenantHead}<th>Reason</th><th class="number">Pushes</th><th class="number">Samples</th>`,
    newest.flatMap((row) => row.rejections.map((one) => ({ row, ...one }))),
    ({ row, reason, pushes, samples }) =>
      html`<td>${row.day}</td>${whose(row.tenant)}<td class="name"><code>${reason}</code></td>${cell(pushes)}${cell(samples || null)}`,
  );
  const daily = table(
    "Days",
    html`<th>Day</th>${figureHeads("Series", "In the bucket")}`,
    tenant === undefined ? [] : newest,
    (row) => html`<td>${row.day}</td>${figures(row)}`,
  );
  return html`<p class="soft">UTC days. Pale bars are <b>open</b>, and may still grow. Amber ones are an <b class="warn">estimate</b>, because their blocks allow no exact count.
Download as ${link("CSV", { format: "csv" })} or ${link("JSON", { format: "json" })}.</p>
<div class="grid graphs">${GRAPHS.map((graph) => usageGraph(graph, daysBetween(start, end), byDay))}</div>
${months}${rejections}${daily}`;
}

function inUrl(tenant: string): string {
  return tenant === "*" ? ESCAPED_STAR : tenant;
}

function table<Row>(
  title: string,
  heads: Html,
  rows: readonly Row[],
  cells: (row: Row) => Html,
): Html | undefined {
  if (rows.length === 0) return undefined;
  const more = html`<p class="soft">The first ${ROWS_SHOWN} of ${formatCount(rows.length)} rows. Choose a tenant, or download them all.</p>`;
  return html`<section><h2>${title}</h2><div class="scroll" tabindex="0"><table><thead><tr>${heads}</tr></thead>
<tbody>${rows.slice(0, ROWS_SHOWN).map((row) => html`<tr>${cells(row)}</tr>`)}</tbody></table></div>${rows.length > ROWS_SHOWN ? more : undefined}</section>`;
}

function figureHeads(series: string, bytes: string): Html {
  const names = ["Samples", series, bytes, "Queries", "Query CPU", "Read", "Rejected samples"];
  return html`<th>State</th>${names.map((name) => html`<th class="number">${name}</th>`)}`;
}

function figures(row: UsageFigures): Html {
  const tone = { final: "good", open: "soft", estimate: "warn" }[row.state];
  return html`<td class="${tone}">${row.state}</td>${[
    cell(row.samples),
    cell(row.series),
    cell(row.bucket_bytes, formatBytes),
    cell(row.queries),
    cell(row.query_cpu_seconds, formatSeconds),
    cell(row.query_bytes, formatBytes),
    cell(row.rejected_samples),
  ]}`;
}

function cell(amount: number | null, format = formatCount): Html {
  return html`<td class="number">${amount === null ? "–" : format(amount)}</td>`;
}
