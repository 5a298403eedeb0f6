/** The account of memory on the status page. */
import { formatBytes, formatShare } from "./format.ts";
import type { HealthCheck } from "./health-checks.ts";
import { type Html, html } from "./html.ts";
import type { MemoryView } from "./views.ts";

/** As in the shipped alert. A single tenant's new series are refused from about 90 %. */
const WARNING_SHARE = 0.75;

export function memoryCheck({ limitBytes, capacityBytes, keptBytes }: MemoryView): HealthCheck {
  const share = formatShare(keptBytes / capacityBytes);
  const check = {
    title: "Memory",
    figure: `${share} taken`,
    note: `${formatBytes(keptBytes)} of the ${formatBytes(capacityBytes)} for lasting data, in a limit of ${formatBytes(limitBytes)}`,
  };
  if (keptBytes <= WARNING_SHARE * capacityBytes) return { ...check, tone: "good" };
  const problem = `${share} of the memory for lasting data is taken. When it runs out, the new series of the largest tenant are refused: give the process more memory, or add processes`;
  return { ...check, tone: "warn", problem };
}

export function memorySection({ owners }: MemoryView): Html {
  const rows = Object.entries(owners)
    .filter(([, bytes]) => bytes > 0)
    .sort(([, a], [, b]) => b - a)
    .map(([owner, bytes]) => html`<li>${owner}: <b>${formatBytes(bytes)}</b></li>`);
  return html`<section data-key="memory"><h2>Memory by owner</h2><ul>${rows}</ul></section>`;
}

export function memoryJson({ limitBytes, capacityBytes, owners }: MemoryView): object {
  return { limit_bytes: limitBytes, capacity_bytes: capacityBytes, owners };
}
