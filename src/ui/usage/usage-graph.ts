/** One bar a day, summed over the tenants. */
import { maxOf } from "../../base/arrays.ts";
import type { UsageDay } from "../../metering/report.ts";
import { type Html, html } from "../html.ts";

export interface Graph {
  readonly title: string;
  readonly amountOf: (row: UsageDay) => number | null;
  readonly format: (amount: number) => string;
}

const HEIGHT = 100;

export function usageGraph(
  { title, amountOf, format }: Graph,
  days: readonly string[],
  byDay: ReadonlyMap<string, readonly UsageDay[]>,
): Html {
  const sums = days.map((day) =>
    (byDay.get(day) ?? []).reduce((sum, row) => sum + (amountOf(row) ?? 0), 0),
  );
  const top = maxOf([0, ...sums]);
  const bars = days.flatMap((day, at) => {
    const sum = sums[at] ?? 0;
    if (sum === 0) return [];
    const states = byDay.get(day)?.flatMap((row) => (amountOf(row) ? row.state : [])) ?? [];
    const state = (["open", "estimate"] as const).find((one) => states.includes(one)) ?? "final";
    const height = Math.max(1, Math.round((HEIGHT * sum) / top));
    return html`<rect class="${state}" x="${at}.1" y="${HEIGHT - height}" width=".8" height="${height}"><title>${day}: ${format(sum)} (${state})</title></rect>`;
  });
  return html`<section><h2>${title}</h2><p class="soft">Highest day: ${format(top)}</p>
<svg viewBox="0 0 ${days.length} ${HEIGHT}" preserveAspectRatio="none" role="img" aria-label="${title}, by day">${bars}</svg>
<p class="soft"><span>${days[0]}</span><span>${days.at(-1)}</span></p></section>`;
}
