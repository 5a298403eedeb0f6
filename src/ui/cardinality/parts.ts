/** What the views of the cardinality page share. */
import { METRIC_NAME } from "../../model/labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import { selectorText } from "../../promql/syntax/printer.ts";
import { formatShare } from "../format.ts";
import { type Html, html } from "../html.ts";

export interface PageContext {
  readonly pathPrefix: string;
  readonly parameters: URLSearchParams;
  /** "" without multi-tenancy. */
  readonly tenant: string;
  readonly matchers: readonly Matcher[];
  readonly isCluster: boolean;
}

/** This page with some parameters changed; "" removes one. */
export function hrefWith(
  { parameters }: Pick<PageContext, "parameters">,
  changes: Readonly<Record<string, string>>,
): string {
  const all = Object.entries({ ...Object.fromEntries(parameters), ...changes });
  return `?${new URLSearchParams(all.filter(([, value]) => value !== "")).toString()}`;
}

export function selectorOfMatchers(matchers: readonly Matcher[]): string {
  return selectorText({ metric: "", matchers });
}

/** The current selector, narrowed to one value of a label. */
export function narrowed({ matchers }: PageContext, name: string, value: string): string {
  const others = matchers.filter((matcher) => matcher.name !== name);
  return selectorOfMatchers([...others, { type: "=", name, value }]);
}

/** Opens the series view for one value of a label. */
export function drillLink(context: PageContext, name: string, value: string, text = value): Html {
  const selector = narrowed(context, name, value);
  return html`<a href="${hrefWith(context, { selector, view: "", label: "" })}">${text}</a>`;
}

export function metricLink(context: PageContext, name: string): Html {
  return drillLink(context, METRIC_NAME, name);
}

export function exploreLink(
  { pathPrefix, tenant }: PageContext,
  query: string,
  text: string,
): Html {
  const search = new URLSearchParams({ query, ...(tenant === "" ? {} : { tenant }) });
  return html`<a href="${pathPrefix}/?${search.toString()}" title="${query}">${text}</a>`;
}

export function shareBar(count: number, total: number): Html {
  const share = total > 0 ? Math.min(1, count / total) : 0;
  return html`<svg class="bar" viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true"><rect width="${Math.round(share * 100)}" height="1"/></svg><span class="share">${formatShare(share)}</span>`;
}

export function figures(
  all: readonly (readonly [title: string, value: string, note?: string])[],
): Html {
  return html`<div class="grid">${all.map(
    ([title, value, note]) =>
      html`<section><h2>${title}</h2><div class="figure">${value}</div><div class="soft">${note}</div></section>`,
  )}</div>`;
}

export function notices(texts: readonly string[]): Html[] {
  return texts.map(
    (text) => html`<section class="notice" role="status">${sentence(text)}</section>`,
  );
}

function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

export interface Column<Row> {
  readonly title: string;
  /** "name" wraps; "detail" is hidden on a phone. */
  readonly style: "name" | "name detail" | "number" | "number detail";
  readonly cell: (row: Row) => Html | string;
}

/** The rows are the top of a longer list, so the table cannot be sorted by other columns. */
export function table<Row>(rows: readonly Row[], columns: readonly Column<Row>[]): Html {
  if (rows.length === 0) return html`<p>None.</p>`;
  return html`<div class="scroll"><table><thead><tr>${columns.map(({ title, style }) => html`<th class="${style}">${title}</th>`)}</tr></thead>
<tbody>${rows.map(
    (
      row,
    ) => html`<tr>${columns.map(({ style, cell }) => html`<td class="${style}">${cell(row)}</td>`)}</tr>
`,
  )}</tbody></table></div>`;
}
