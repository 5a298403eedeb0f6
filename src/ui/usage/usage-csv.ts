/** Usage as CSV (RFC 4180), one line for each tenant and day. */
import type { UsageDay } from "../../metering/report.ts";

const COLUMNS = [
  "day",
  "tenant",
  "state",
  "final_since",
  "samples",
  "series",
  "bucket_bytes",
  "queries",
  "query_cpu_seconds",
  "query_samples",
  "query_bytes",
  "rejected_samples",
] as const satisfies readonly (keyof UsageDay)[];

/** What a spreadsheet would take for a formula, a number, a truth value or a date, even in quotes. */
const NOT_TEXT =
  /^(?:[^a-z_]|(?:true|false)$|(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[-.]*\d[-.\d]*$)/i;

export function usageCsv(days: readonly UsageDay[]): string {
  const lines = days.map((row) => {
    const cells = COLUMNS.map((name) => (name === "tenant" ? text(row.tenant) : (row[name] ?? "")));
    const reasons = row.rejections.map(({ reason, pushes }) => `${reason}=${pushes}`);
    return [...cells, text(reasons.join(" "))].join(",");
  });
  return `${[[...COLUMNS, "rejected_pushes"].join(","), ...lines].join("\r\n")}\r\n`;
}

/** A program gets the name back by removing one leading apostrophe. */
function text(value: string): string {
  return `"${NOT_TEXT.test(value) ? "'" : ""}${value.replaceAll('"', '""')}"`;
}
