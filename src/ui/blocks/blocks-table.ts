import { formatAgo, formatBytes, formatCount } from "../format.ts";
import { type Html, html } from "../html.ts";
import { type Column, sortedTable } from "../sorted-table.ts";
import { resolutionTone } from "./block-lanes.ts";
import { rangeText, resolutionText } from "./block-texts.ts";
import { type BucketBlock, resolutionOf, sizeOf } from "./blocks-source.ts";

/** More rows than this help nobody in a browser; the JSON has all. */
const ROWS_MAX = 250;

export interface BlocksTableOptions {
  readonly parameters: URLSearchParams;
  readonly nowMs: number;
  readonly hrefOf: (ulid: string) => string;
  /** Behind the others. */
  readonly columns?: readonly Column<BucketBlock>[];
}

/** The latest first, unless ordered otherwise. */
export function blocksTable(blocks: readonly BucketBlock[], options: BlocksTableOptions): Html {
  const latestFirst = blocks.toSorted(
    (left, right) =>
      right.meta.maxTimeMs - left.meta.maxTimeMs || right.meta.minTimeMs - left.meta.minTimeMs,
  );
  const left =
    blocks.length > ROWS_MAX
      ? html`<p class="soft">The first ${ROWS_MAX} of ${formatCount(blocks.length)}; choose a shorter time range, or request with <code>Accept: application/json</code> for all.</p>`
      : undefined;
  return html`${sortedTable(latestFirst, {
    columns: [...columnsOf(options), ...(options.columns ?? [])],
    rowKey: ({ meta }) => meta.ulid,
    rowAttribute: "data-block",
    rowsMax: ROWS_MAX,
    parameters: options.parameters,
  })}${left}`;
}

function columnsOf({ nowMs, hrefOf }: BlocksTableOptions): readonly Column<BucketBlock>[] {
  return [
    {
      key: "block",
      title: "Block",
      sortBy: ({ meta }) => meta.ulid,
      cell: ({ meta }) =>
        html`<a class="ulid" href="${hrefOf(meta.ulid)}" data-stay>${meta.ulid}</a>`,
    },
    {
      key: "time",
      title: "Time (UTC)",
      sortBy: ({ meta }) => meta.minTimeMs,
      cell: ({ meta }) => rangeText(meta),
    },
    {
      key: "resolution",
      title: "Resolution",
      sortBy: resolutionOf,
      cell: (block) => {
        const resolutionMs = resolutionOf(block);
        return html`<span class="swatch ${resolutionTone(resolutionMs)}"></span>${resolutionText(block)}`;
      },
    },
    {
      key: "level",
      title: "Level",
      isNumber: true,
      sortBy: ({ meta }) => meta.compaction.level,
      cell: ({ meta }) => String(meta.compaction.level),
    },
    {
      key: "series",
      title: "Series",
      isNumber: true,
      sortBy: ({ meta }) => meta.stats.numSeries,
      cell: ({ meta }) => formatCount(meta.stats.numSeries),
    },
    {
      key: "samples",
      title: "Samples",
      isNumber: true,
      sortBy: ({ meta }) => meta.stats.numSamples,
      cell: ({ meta }) => formatCount(meta.stats.numSamples),
    },
    {
      key: "size",
      title: "Size",
      isNumber: true,
      sortBy: (block) => sizeOf(block) ?? -1,
      cell: (block) => sizeText(sizeOf(block)),
    },
    {
      key: "sources",
      title: "Sources",
      isNumber: true,
      isDetail: true,
      sortBy: ({ meta }) => meta.compaction.sources.length,
      cell: ({ meta }) => formatCount(meta.compaction.sources.length),
    },
    {
      key: "mark",
      title: "",
      cell: (block) => marksOf(block, nowMs),
    },
  ];
}

export function sizeText(sizeBytes: number | undefined): string {
  return sizeBytes === undefined ? "–" : formatBytes(sizeBytes);
}

function marksOf({ markedForDeletionMs, keptBecause }: BucketBlock, nowMs: number): Html {
  const leaving =
    markedForDeletionMs === undefined
      ? undefined
      : html`<span class="soft" title="Marked ${formatAgo(nowMs - markedForDeletionMs)}">marked for deletion</span>`;
  const kept =
    keptBecause === undefined
      ? undefined
      : html`<span class="warn" title="${keptBecause}">marked no-compact</span>`;
  return html`${leaving} ${kept}`;
}
