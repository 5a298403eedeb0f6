/** The result as a table, in the order of the server until a heading is clicked. */
import { formatCount } from "../../format.ts";
import type { Bucket, QueryResult } from "./answers.ts";
import { button, Disclosures, element, nothingFound, setChildren } from "./dom.ts";
import { bucketText } from "./histograms.ts";
import { seriesText } from "./labels.ts";
import { roundedText } from "./numbers.ts";
import {
  sortedRows,
  type TableData,
  type TableOrder,
  type TableRow,
  tableData,
} from "./table-rows.ts";

const ROWS_AT_ONCE = 200;

export class TableView {
  readonly element = element("div");
  readonly #scroll = element("div", { className: "scroll" });
  #query = "";
  #disclosures = new Disclosures();
  #data: TableData | undefined;
  #order: TableOrder | undefined;
  #rowsMax = ROWS_AT_ONCE;

  constructor() {
    // A part that scrolls must be reachable by keyboard.
    Object.assign(this.#scroll, { tabIndex: 0, role: "group", ariaLabel: "Result" });
  }

  /** What the user has opened stays open as long as the query is the same. */
  show(query: string, answer: QueryResult): void {
    if (query !== this.#query) {
      this.#query = query;
      this.#rowsMax = ROWS_AT_ONCE;
      this.#disclosures = new Disclosures();
    }
    this.#data = tableData(answer);
    const { columns } = this.#data;
    const { label } = this.#order ?? {};
    if (label !== undefined && !columns.includes(label)) this.#order = undefined;
    this.#draw();
  }

  #draw(): void {
    if (this.#data === undefined) return;
    const { common, columns, rows } = this.#data;
    if (rows.length === 0) {
      this.element.replaceChildren(nothingFound());
      return;
    }
    const shown = sortedRows(rows, this.#order).slice(0, this.#rowsMax);
    const headings = columns.map((label) =>
      this.#heading(label === "__name__" ? "metric" : label, label),
    );
    const lines = shown.map((row) =>
      element(
        "tr",
        {},
        ...columns.map((label) => element("td", { textContent: row.labels[label] ?? "" })),
        this.#valueCell(row),
      ),
    );
    const table = element(
      "table",
      {},
      element("thead", {}, element("tr", {}, ...headings, this.#heading("Value", undefined))),
      element("tbody", {}, ...lines),
    );
    this.#scroll.replaceChildren(table);
    setChildren(this.element, [
      ...(Object.keys(common).length === 0
        ? []
        : [
            element(
              "p",
              { className: "soft" },
              "All have ",
              element("code", { textContent: seriesText(common) }),
            ),
          ]),
      this.#scroll,
      ...(rows.length > shown.length ? [this.#more(shown.length, rows.length)] : []),
    ]);
  }

  /** A histogram opens to its buckets. */
  #valueCell({ labels, value, exact, histogram }: TableRow): HTMLElement {
    const { buckets = [] } = histogram ?? {};
    const content =
      buckets.length === 0
        ? value
        : this.#disclosures.details(seriesText(labels), element("summary", {}, value), () =>
            bucketList(buckets),
          );
    return element("td", { className: "number", ...(exact && { title: exact }) }, content);
  }

  #heading(text: string, label: string | undefined): HTMLTableCellElement {
    const cell = element("th", { scope: "col", className: label === undefined ? "number" : "" });
    const isSorted = this.#order !== undefined && this.#order.label === label;
    const isDescending = isSorted && this.#order?.isDescending === true;
    if (isSorted) cell.ariaSort = isDescending ? "descending" : "ascending";
    cell.append(
      button(text, () => {
        // The largest values first, and names from a to z.
        this.#order = { label, isDescending: isSorted ? !isDescending : label === undefined };
        this.#draw();
        this.element.querySelector<HTMLElement>("th[aria-sort] button")?.focus();
      }),
    );
    return cell;
  }

  #more(shownCount: number, count: number): HTMLElement {
    return element(
      "p",
      { className: "soft" },
      `${formatCount(shownCount)} of ${formatCount(count)} rows. `,
      button(`Show ${ROWS_AT_ONCE} more`, () => {
        this.#rowsMax += ROWS_AT_ONCE;
        this.#draw();
      }),
    );
  }
}

function bucketList(buckets: readonly Bucket[]): HTMLElement {
  const list = element("dl", { className: "buckets" });
  const countMax = buckets.reduce((max, bucket) => Math.max(max, Math.abs(Number(bucket[3]))), 0);
  for (const bucket of buckets) {
    const count = element("dd", { textContent: roundedText(bucket[3]) });
    count.style.backgroundSize = `${(100 * Math.abs(Number(bucket[3]))) / countMax}% 100%`;
    list.append(element("dt", { textContent: bucketText(bucket) }), count);
  }
  return list;
}
