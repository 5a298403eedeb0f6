/** A tenant's blocks on a time line, with what a legend, a choice of times and the details of one block need. */
import { inclusive, overlaps } from "../../base/time-range.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import { formatBytes, formatCount, formatNumberOf, formatSome, formatTime } from "../format.ts";
import { type Html, html } from "../html.ts";
import { blockLanes } from "./block-lanes.ts";
import { blockPanel } from "./block-panel.ts";
import { type BucketBlock, resolutionOf, sizeOf, type TenantBlocks } from "./blocks-source.ts";
import { inRows } from "./time-lanes.ts";
import { type Lane, timeLine } from "./time-line.ts";
import { type TimeWindow, timeWindow, WINDOW_RANGES } from "./time-window.ts";

export interface BlocksViewOptions {
  readonly tenant: string;
  readonly parameters: URLSearchParams;
  readonly nowMs: number;
  /** Below those of the blocks. */
  readonly lanes?: readonly Lane[];
}

export interface BlocksView {
  readonly window: TimeWindow;
  /** Those in the window. */
  readonly shown: readonly BucketBlock[];
  readonly timeLine: Html;
  /** Of the block that was chosen, if one was. */
  readonly panel: Html | undefined;
  readonly hrefOf: (ulid: string) => string;
}

export function blocksView(content: TenantBlocks, options: BlocksViewOptions): BlocksView {
  const { parameters, nowMs, lanes = [] } = options;
  const { blocks } = content;
  const window = timeWindow(
    blocks.map(({ meta }) => meta),
    parameters,
    nowMs,
  );
  const hrefOf = (ulid: string): string => withParameters(parameters, { block: ulid });
  const shown = blocks.filter(({ meta }) => overlaps(inclusive(meta), inclusive(window)));
  const chosen = parameters.get("block");
  return {
    window,
    shown,
    hrefOf,
    timeLine: html`<section data-key="times">
<div class="bar-of-links"><h2>${formatTime(window.minTimeMs).slice(0, 10)} – ${formatTime(window.maxTimeMs).slice(0, 10)}</h2>${rangeLinks(window, parameters)}</div>
${legend(blocks)}
${
  shown.length === 0 && lanes.length === 0
    ? html`<p>No block has samples in this time range.</p>`
    : timeLine([...blockLanes(shown, { hrefOf, chosen }), ...lanes], window, "Blocks by time")
}
</section>`,
    panel:
      chosen === null
        ? undefined
        : blockPanel(chosen, content, {
            ...options,
            hrefOf,
            closeHref: withParameters(parameters, { block: undefined }),
          }),
  };
}

function withParameters(
  parameters: URLSearchParams,
  changes: Readonly<Record<string, string | undefined>>,
): string {
  const changed = new URLSearchParams(parameters);
  for (const [name, value] of Object.entries(changes)) {
    if (value === undefined) changed.delete(name);
    else changed.set(name, value);
  }
  return `?${changed.toString()}`;
}

function rangeLinks(window: TimeWindow, parameters: URLSearchParams): Html {
  const link = (text: string, changes: Record<string, string | undefined>, isOn = false): Html =>
    html`<a class="button" href="${withParameters(parameters, changes)}"${isOn ? html` aria-current="true"` : undefined} data-stay>${text}</a>`;
  const beside = (text: string, endMs: number | undefined): Html | undefined =>
    endMs === undefined ? undefined : link(text, { end: String(endMs) });
  return html`<nav class="ranges" aria-label="Time shown">${beside("Earlier", window.earlierEndMs)}${beside("Later", window.laterEndMs)}
${WINDOW_RANGES.map(({ name }) => link(name, { range: name }, name === window.range))}${link("All", { range: undefined, end: undefined }, window.range === undefined)}</nav>`;
}

/** Only of what is there. */
function legend(blocks: readonly BucketBlock[]): Html | undefined {
  const resolutions = new Set(blocks.filter(({ meta }) => !isLossless(meta)).map(resolutionOf));
  const entries: readonly (readonly [isThere: boolean, tone: string, text: string])[] = [
    [resolutions.has(0), "raw", "Raw samples"],
    [blocks.some(({ meta }) => isLossless(meta)), "minutes", "Lossless copies"],
    [resolutions.has(300_000), "minutes", "5 minute windows"],
    [resolutions.has(3_600_000), "hours", "1 hour windows"],
    [
      blocks.some(({ markedForDeletionMs }) => markedForDeletionMs !== undefined),
      "leaving-block",
      "Marked for deletion",
    ],
    [
      blocks.some(({ keptBecause }) => keptBecause !== undefined),
      "kept-block",
      "Marked no-compact",
    ],
  ];
  const there = entries.filter(([isThere]) => isThere);
  if (there.length < 2) return undefined;
  return html`<ul class="legend">${there.map(([, tone, text]) => html`<li><span class="swatch ${tone}"></span>${text}</li>`)}</ul>`;
}

/** What they come to; blocks that are to be deleted are not counted. */
export function blockFigures(blocks: readonly BucketBlock[]): Html {
  const staying = blocks.filter(({ markedForDeletionMs }) => markedForDeletionMs === undefined);
  const samples = staying
    .filter((block) => resolutionOf(block) === 0)
    .reduce((sum, { meta }) => sum + meta.stats.numSamples, 0);
  // Two that ingesters cut of the same time are of replicas, as a rule.
  const fresh = staying.filter(({ meta }) => meta.compaction.level === 1);
  const hasCopies = inRows(fresh, ({ meta }) => meta).some(({ row }) => row > 0);
  const bytes = staying.reduce((sum, block) => sum + (sizeOf(block) ?? 0), 0);
  const leaving = blocks.length - staying.length;
  return html`<div class="grid figures" data-key="figures">
${figure("Blocks", formatCount(staying.length), leaving === 0 ? "" : `and ${formatCount(leaving)} marked for deletion`)}
${figure("Raw samples", formatCount(samples), hasCopies ? "including replicas" : "")}
${figure("Size", formatBytes(bytes), "")}
</div>`;
}

export function figure(title: string, value: string, note: string): Html {
  return html`<section><div class="soft">${title}</div><div class="figure">${value}</div>${note === "" ? undefined : html`<div class="soft">${note}</div>`}</section>`;
}

/** What is wrong with what lies in the bucket, and what to do. */
export function blockNotices({ blocks, partial, damaged }: TenantBlocks, nowMs: number): Html[] {
  const early = blocks.filter(({ meta }) => meta.minTimeMs >= nowMs).map(({ meta }) => meta.ulid);
  return [
    ...damaged.map(
      ({ ulid, message }) =>
        html`<section class="notice bad" data-key="${ulid}"><b>Block ${ulid} cannot be read</b>, and is kept; queries over its time warn: ${message}. If its meta.json is corrupt or lost, restore that, or give the block up with <code>muninn tool bucket mark --as=deletion</code>.</section>`,
    ),
    ...(early.length === 0
      ? []
      : [
          html`<section class="notice" data-key="future">${formatNumberOf(early.length, "block has", "blocks have")} only future samples, so the sender's clock is wrong: ${formatSome(early)}. Compactors skip them until that time is reached.</section>`,
        ]),
    ...(partial.length === 0
      ? []
      : [
          html`<section class="notice" data-key="partial">${formatNumberOf(partial.length, "upload is", "uploads are")} not complete: ${formatSome(partial)}. Unless they are completed, the compactor eventually deletes them.</section>`,
        ]),
  ];
}
