/** Writes a program's figures into its table in docs/performance.md. */
import { type Figure, format } from "./figure.ts";

/** One run of one program. */
export interface Run {
  readonly program: string;
  readonly figures: readonly Figure[];
  /** By peer name. */
  readonly peerVersions: ReadonlyMap<string, string>;
  readonly machine: string;
  readonly date: string;
  /** CPU that other processes used meanwhile. Above a few percent, latencies mean little. */
  readonly othersPercent?: number;
}

const END = "<!-- /results -->";

/** Replaces the table between the program's markers, or appends a section if the page has none. */
export function withResults(page: string, run: Run): string {
  const figures = run.figures.filter(({ what }) => what !== undefined);
  if (figures.length === 0) return page;
  const begin = `<!-- results ${run.program} -->`;
  const results = `${begin}\n${tableOf({ ...run, figures })}\n`;
  const from = page.indexOf(begin);
  if (from === -1) return `${page}\n## ${run.program}\n\n${results}${END}\n`;
  const to = page.indexOf("<!--", from + begin.length);
  if (to === -1 || !page.startsWith(END, to)) throw new Error(`${begin} has no ${END}`);
  return page.slice(0, from) + results + page.slice(to);
}

function tableOf(run: Run): string {
  const { figures, othersPercent } = run;
  const peers = [...run.peerVersions].filter(([name]) =>
    figures.some(({ values }) => values.has(name)),
  );
  const hasBudgets = figures.some(({ budget }) => budget !== undefined);
  const header = ["Figure", "What", "Muninn", ...peers.map((peer) => peer.join(" ").trim())];
  if (hasBudgets) header.push("Budget");
  const rows = figures.map((figure) => [
    `\`${figure.id}\``,
    `${figure.what} (${figure.unit})`.replaceAll("|", "\\|"),
    cellOf(figure, "Muninn"),
    ...peers.map(([name]) => cellOf(figure, name)),
    ...(hasBudgets ? [budgetOf(figure)] : []),
  ]);
  const lines = [header, header.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`);
  const others = othersPercent === undefined ? "" : `, other load ${Math.round(othersPercent)} %`;
  const method = `\`npm run bench -- ${run.program}\`, ${run.date}, ${run.machine}${others}.`;
  return `${lines.join("\n")}\n\n${method}`;
}

function cellOf({ values }: Figure, server: string): string {
  return format(values.get(server) ?? Number.NaN);
}

function budgetOf({ budget, values }: Figure): string {
  if (budget === undefined) return "–";
  const isMissed = (values.get("Muninn") ?? Number.NaN) > budget;
  return `≤ ${Number(format(budget))}${isMissed ? ", **missed**" : ""}`;
}
