/** All that is known of one block. */
import { copyOf } from "../../blocks/copy-of.ts";
import { formatBytes, formatCount, formatDuration, formatTime } from "../format.ts";
import { type Html, html } from "../html.ts";
import { rangeText, resolutionText } from "./block-texts.ts";
import { type BucketBlock, type TenantBlocks } from "./blocks-source.ts";
import { sizeText } from "./blocks-table.ts";

const SOURCES_MAX = 50;

export interface BlockPanelOptions {
  readonly nowMs: number;
  readonly hrefOf: (ulid: string) => string;
  readonly closeHref: string;
}

export function blockPanel(
  ulid: string,
  { blocks }: TenantBlocks,
  { nowMs, hrefOf, closeHref }: BlockPanelOptions,
): Html {
  const block = blocks.find(({ meta }) => meta.ulid === ulid);
  const close = html`<a class="button close" href="${closeHref}" data-stay>Close</a>`;
  if (block === undefined) {
    return html`<section id="block" data-key="block">${close}<h2>${ulid}</h2><p>The tenant has no such block now: it may have been compacted with others and deleted.</p></section>`;
  }
  const present = new Set(blocks.map(({ meta }) => meta.ulid));
  const { sources, parents = [] } = block.meta.compaction;
  const raw = copyOf(block.meta);
  return html`<section id="block" data-key="block">${close}<h2 class="ulid">${ulid}</h2>
<div class="two"><div>${facts(block, nowMs)}</div>
<div>${files(block)}
${ulids(
  "Compacted from",
  parents.length === 0 && raw !== undefined ? [raw] : parents.map((parent) => parent.ulid),
  { present, hrefOf },
)}
${ulids(
  "Source blocks, as uploaded by ingesters",
  sources.filter((source) => source !== ulid),
  { present, hrefOf },
)}</div></div></section>`;
}

function facts(block: BucketBlock, nowMs: number): Html {
  const { meta, markedForDeletionMs, keptBecause } = block;
  const { stats, compaction, thanos } = meta;
  const labels = Object.entries(thanos?.labels ?? {}).map(([name, value]) => `${name}="${value}"`);
  const rows: readonly (readonly [name: string, value: string | undefined])[] = [
    ["Time (UTC)", `${rangeText(meta)} (${formatDuration(meta.maxTimeMs - meta.minTimeMs)})`],
    ["Resolution", resolutionText(block)],
    ["Level", String(compaction.level)],
    ["Series", formatCount(stats.numSeries)],
    ["Samples", formatCount(stats.numSamples)],
    ["Chunks", formatCount(stats.numChunks)],
    ["Labels", labels.length === 0 ? undefined : labels.join(", ")],
    ["Created by", thanos?.source],
    ["Hints", compaction.hints?.join(", ")],
    ["Uploaded", formatTime(thanos?.uploadedAtMs)],
    [
      "Marked for deletion",
      markedForDeletionMs === undefined
        ? undefined
        : `marked ${formatDuration(nowMs - markedForDeletionMs)} ago; queries read it until store-gateways stop serving it`,
    ],
    [
      "Compaction",
      keptBecause === undefined
        ? undefined
        : `marked no-compact (${keptBecause}); queries still read it`,
    ],
  ];
  return html`<dl>${rows
    .filter(([, value]) => value !== undefined && value !== "")
    .map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;
}

function files({ meta }: BucketBlock): Html | undefined {
  const named = (meta.thanos?.files ?? []).filter(({ sizeBytes }) => sizeBytes !== undefined);
  if (named.length === 0) return undefined;
  const index = named.find(({ path }) => path === "index")?.sizeBytes;
  const chunks = named.filter(({ path }) => path.startsWith("chunks/"));
  const chunkBytes = chunks.reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0);
  const perSample =
    meta.stats.numSamples === 0 || meta.thanos?.resolutionMs !== 0
      ? ""
      : ` (${(chunkBytes / meta.stats.numSamples).toFixed(2)} B per sample)`;
  return html`<dl><div><dt>Index</dt><dd>${sizeText(index)}</dd></div><div><dt>Chunks</dt><dd>${formatBytes(chunkBytes)}${perSample}, ${formatCount(chunks.length)} ${chunks.length === 1 ? "file" : "files"}</dd></div></dl>`;
}

function ulids(
  title: string,
  all: readonly string[],
  {
    present,
    hrefOf,
  }: { readonly present: ReadonlySet<string>; readonly hrefOf: (ulid: string) => string },
): Html | undefined {
  if (all.length === 0) return undefined;
  const shown = all.slice(0, SOURCES_MAX);
  const more = all.length - shown.length;
  return html`<h3>${title} (${formatCount(all.length)})</h3><ul class="ulids">${shown.map((ulid) =>
    present.has(ulid)
      ? html`<li><a href="${hrefOf(ulid)}" data-stay>${ulid}</a></li>`
      : html`<li class="soft">${ulid}</li>`,
  )}</ul>${more > 0 ? html`<p class="soft">and ${formatCount(more)} more</p>` : undefined}`;
}
