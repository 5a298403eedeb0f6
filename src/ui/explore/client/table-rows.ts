/** The result of a query as rows and columns: a column for each label that differs, and the value. */
import type { HistogramValue, QueryResult, Sample } from "./answers.ts";
import { histogramText } from "./histograms.ts";
import { type Labels, sortLabels } from "./labels.ts";
import { parseValue, roundedText } from "./numbers.ts";

export interface TableData {
  /** Of all rows. */
  readonly common: Labels;
  /** Names of labels; the value is a last column. */
  readonly columns: readonly string[];
  readonly rows: readonly TableRow[];
}

export interface TableRow {
  readonly labels: Labels;
  /** Several lines for a range of samples. */
  readonly value: string;
  /** A single number as the server wrote it. */
  readonly exact?: string;
  /** Of an instant vector; `value` then has its count and sum. */
  readonly histogram?: HistogramValue;
}

export interface TableOrder {
  /** Undefined: by value. */
  readonly label: string | undefined;
  readonly isDescending: boolean;
}

/** Samples of one series that a cell shows; a graph is better for more. */
const SAMPLES_MAX = 100;

export function tableData(answer: QueryResult): TableData {
  const rows = rowsOf(answer);
  const { common, differing } = sortLabels(rows.map(({ labels }) => labels));
  return { common, columns: differing, rows };
}

function rowsOf(answer: QueryResult): TableRow[] {
  switch (answer.resultType) {
    case "vector":
      return answer.result.map(({ metric, value, histogram }) =>
        histogram === undefined
          ? numberRow(metric, value?.[1] ?? "")
          : { labels: metric, value: histogramText(histogram[1]), histogram: histogram[1] },
      );
    case "matrix":
      return answer.result.map(({ metric, values = [], histograms = [] }) => {
        const texts = histograms.map(([timeS, one]): Sample => [timeS, histogramText(one)]);
        const floats = values.map(([timeS, text]): Sample => [timeS, roundedText(text)]);
        const samples = [...floats, ...texts].sort(([left], [right]) => left - right);
        return { labels: metric, value: samplesText(samples) };
      });
    case "scalar":
      return [numberRow({}, answer.result[1])];
    case "string":
      return [{ labels: {}, value: answer.result[1] }];
  }
}

function numberRow(labels: Labels, exact: string): TableRow {
  const value = roundedText(exact);
  return { labels, value, ...(value !== exact && { exact }) };
}

function samplesText(samples: readonly Sample[]): string {
  const left = samples.length - SAMPLES_MAX;
  return [
    ...samples.slice(-SAMPLES_MAX).map(([timeS, value]) => `${value} @${timeS}`),
    ...(left > 0 ? [`and ${left} before`] : []),
  ].join("\n");
}

/** Without an order the rows are as the server sent them: `sort()` and `topk()` mean something. */
export function sortedRows(
  rows: readonly TableRow[],
  order: TableOrder | undefined,
): readonly TableRow[] {
  if (order === undefined) return rows;
  const { label, isDescending } = order;
  const compare =
    label === undefined
      ? (left: TableRow, right: TableRow) => compareValues(sortValue(left), sortValue(right))
      : (left: TableRow, right: TableRow) =>
          COLLATOR.compare(left.labels[label] ?? "", right.labels[label] ?? "");
  const sign = isDescending ? -1 : 1;
  return [...rows].sort((left, right) => sign * compare(left, right));
}

function sortValue({ histogram, exact, value }: TableRow): string {
  return histogram?.count ?? exact ?? value;
}

/** "node-2" before "node-10". */
const COLLATOR = new Intl.Collator("en", { numeric: true });

/** NaN is below everything. */
function compareValues(left: string, right: string): number {
  const a = parseValue(left);
  const b = parseValue(right);
  if (Number.isNaN(a) || Number.isNaN(b)) return Number(Number.isNaN(b)) - Number(Number.isNaN(a));
  return a === b ? 0 : a - b;
}
