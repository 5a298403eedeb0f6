/**
 * Tables that are ordered by a click on a column. The order stands in the address (`?sort=owned`, `?sort=-owned` for the
 * greatest first), so it works without script, survives refreshing, and can be sent to somebody.
 */
import { Html, html } from "./html.ts";

export interface Column<Row> {
  /** In the address. Tables of a page that have the same column are ordered together. */
  readonly key: string;
  readonly title: string;
  /** What rows are ordered by, if they can be; text by its parts, so that "i-10" comes after "i-9". */
  readonly sortBy?: (row: Row) => string | number;
  readonly cell: (row: Row) => Html | string;
  /** Right-aligned, and the greatest first at the first click. */
  readonly isNumber?: boolean;
  /** Left out where there is little room. */
  readonly isDetail?: boolean;
}

export interface TableOptions<Row> {
  readonly columns: readonly Column<Row>[];
  /** Tells rows apart when the page is refreshed. */
  readonly rowKey: (row: Row) => string;
  /** Gets the row's key too: rows light up what has the same elsewhere on the page. */
  readonly rowAttribute?: "data-instance" | "data-block";
  /** Rows to skip, after sorting. */
  readonly rowsFrom?: number;
  /** Absent: all. */
  readonly rowsMax?: number;
  /** Those of the request: other parameters stay when the order changes. */
  readonly parameters: URLSearchParams;
}

export function sortedTable<Row>(rows: readonly Row[], options: TableOptions<Row>): Html {
  const { columns, rowKey, parameters } = options;
  const order = orderOf(columns, parameters);
  const sorted = order === undefined ? rows : [...rows].sort(comparison(order));
  const shown = sorted.slice(options.rowsFrom).slice(0, options.rowsMax);
  return html`<div class="scroll"><table>
<thead><tr>${columns.map((column) => heading(column, order, parameters))}</tr></thead>
<tbody>${shown.map((row) => {
    const key = rowKey(row);
    const { rowAttribute } = options;
    const linked =
      rowAttribute === undefined ? undefined : html` ${new Html(rowAttribute)}="${key}"`;
    return html`<tr data-key="${key}"${linked}>${columns.map((column) => html`<td${classOf(column, column.sortBy?.(row))}>${column.cell(row)}</td>`)}</tr>
`;
  })}</tbody>
</table></div>`;
}

interface Order<Row> {
  readonly column: Column<Row>;
  readonly sortBy: (row: Row) => string | number;
  readonly isDescending: boolean;
}

function orderOf<Row>(
  columns: readonly Column<Row>[],
  parameters: URLSearchParams,
): Order<Row> | undefined {
  for (const asked of parameters.getAll("sort")) {
    const column = columns.find(({ key }) => asked === key || asked === `-${key}`);
    if (column?.sortBy === undefined) continue;
    return { column, sortBy: column.sortBy, isDescending: asked.startsWith("-") };
  }
  return undefined;
}

function comparison<Row>({ sortBy, isDescending }: Order<Row>): (left: Row, right: Row) => number {
  const sign = isDescending ? -1 : 1;
  return (left, right) => sign * compareCells(sortBy(left), sortBy(right));
}

const collator = new Intl.Collator("en", { numeric: true });

export function compareCells(left: string | number, right: string | number): number {
  if (typeof left === "string" || typeof right === "string") {
    return collator.compare(String(left), String(right));
  }
  return left < right ? -1 : left > right ? 1 : 0;
}

function heading<Row>(
  column: Column<Row>,
  order: Order<Row> | undefined,
  parameters: URLSearchParams,
): Html {
  // A heading must say something.
  if (column.title === "") return html`<td${classOf(column)}></td>`;
  if (column.sortBy === undefined) return html`<th${classOf(column)}>${column.title}</th>`;
  const isOrder = order?.column === column;
  const next = isOrder ? !order.isDescending : column.isNumber === true;
  const query = new URLSearchParams(parameters);
  query.set("sort", next ? `-${column.key}` : column.key);
  const direction = isOrder ? (order.isDescending ? "descending" : "ascending") : "none";
  return html`<th${classOf(column)} aria-sort="${direction}"><a href="?${query.toString()}" data-stay>${column.title}</a></th>`;
}

/** A longer name wraps, or it would push other columns out of sight. A ULID still fits. */
const NAME_LENGTH_MAX = 26;

/** The class of a cell that shows this text. */
export function nameClass(text: unknown): string {
  return typeof text === "string" && text.length > NAME_LENGTH_MAX ? "name" : "";
}

function classOf(
  { isNumber, isDetail }: Pick<Column<never>, "isNumber" | "isDetail">,
  value?: string | number,
): Html {
  const names = [
    isNumber === true ? "number" : "",
    isDetail === true ? "detail" : "",
    nameClass(value),
  ].filter((name) => name !== "");
  return names.length === 0 ? html`` : html` class="${names.join(" ")}"`;
}
