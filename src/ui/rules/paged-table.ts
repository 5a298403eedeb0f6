/** A sorted table in pages, chosen by `?page=N`. */
import { formatCount } from "../format.ts";
import { type Html, html } from "../html.ts";
import { sortedTable, type TableOptions } from "../sorted-table.ts";

const PAGE_ROWS = 100;

export function pagedTable<Row>(rows: readonly Row[], options: TableOptions<Row>): Html {
  const last = Math.max(1, Math.ceil(rows.length / PAGE_ROWS));
  // The list may have shrunk since the link was made.
  const page = Math.min(last, Math.max(1, Math.floor(Number(options.parameters.get("page"))) || 1));
  const rowsFrom = (page - 1) * PAGE_ROWS;
  // A new order starts at the first page.
  const parameters = new URLSearchParams(options.parameters);
  parameters.delete("page");
  const table = sortedTable(rows, { ...options, parameters, rowsFrom, rowsMax: PAGE_ROWS });
  if (last === 1) return table;
  const link = (to: number, text: string): Html | undefined => {
    if (to < 1 || to > last) return undefined;
    const query = new URLSearchParams([...parameters, ["page", String(to)]]);
    return html` <a class="button" href="?${query.toString()}">${text}</a>`;
  };
  const end = Math.min(rows.length, rowsFrom + PAGE_ROWS);
  return html`${table}<p class="soft">${formatCount(rowsFrom + 1)} to ${formatCount(end)} of ${formatCount(rows.length)}${link(page - 1, "Previous")}${link(page + 1, "Next")}</p>`;
}
