/** The account of memory on the status page. */
import { formatBytes } from "./format.ts";
import { type Html, html } from "./html.ts";
import type { MemoryView } from "./views.ts";

export function memorySection({ owners }: MemoryView): Html {
  const rows = Object.entries(owners)
    .filter(([, bytes]) => bytes > 0)
    .sort(([, a], [, b]) => b - a)
    .map(([owner, bytes]) => html`<li>${owner}: <b>${formatBytes(bytes)}</b></li>`);
  return html`<section data-key="memory"><h2>Memory by owner</h2><ul>${rows}</ul><p>These are amounts set aside, not resident memory: <code>cuts</code> is kept free for writing blocks, and <code>runtime</code> for Node and its threads.</p></section>`;
}

export function memoryJson({ limitBytes, capacityBytes, owners }: MemoryView): object {
  return { limit_bytes: limitBytes, capacity_bytes: capacityBytes, owners };
}
