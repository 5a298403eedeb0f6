import { formatCount, formatTime } from "../format.ts";
import { type Html, html } from "../html.ts";
import { type Column, sortedTable } from "../sorted-table.ts";
import type { TenantSummary } from "./blocks-source.ts";

/** More rows than this help nobody in a browser; the JSON has all. */
const ROWS_MAX = 500;

export interface TenantsTableOptions {
  readonly parameters: URLSearchParams;
  readonly hrefOf: (tenant: string) => string;
  /** Behind those of the bucket. */
  readonly columns: readonly Column<TenantSummary>[];
}

export function bucketTenantsTable(
  tenants: readonly TenantSummary[],
  { parameters, hrefOf, columns }: TenantsTableOptions,
): Html {
  if (tenants.length === 0) {
    return html`<section data-key="tenants">The bucket has no blocks yet. Ingesters upload a block for each two-hour range about an hour after it ends: a tenant's first one appears about three hours after its first sample.</section>`;
  }
  const left =
    tenants.length > ROWS_MAX
      ? html`<p class="soft">The first ${ROWS_MAX} of ${formatCount(tenants.length)}; request with <code>Accept: application/json</code> for all.</p>`
      : undefined;
  return html`<section data-key="tenants"><h2>Tenants in the bucket</h2>${sortedTable(tenants, {
    columns: [...bucketColumns(hrefOf), ...columns],
    rowKey: ({ tenant }) => tenant,
    rowsMax: ROWS_MAX,
    parameters,
  })}${left}</section>`;
}

function problemOf({ error, damagedCount }: TenantSummary): string | undefined {
  if (error !== undefined) return `Cannot list its blocks: ${error}`;
  if (damagedCount === undefined) return undefined;
  return `${formatCount(damagedCount)} unreadable ${damagedCount === 1 ? "block is" : "blocks are"} not counted`;
}

function bucketColumns(hrefOf: (tenant: string) => string): Column<TenantSummary>[] {
  return [
    {
      key: "tenant",
      title: "Tenant",
      sortBy: ({ tenant }) => tenant,
      cell: (summary) => {
        const problem = problemOf(summary);
        return html`<a href="${hrefOf(summary.tenant)}">${summary.tenant}</a>${problem === undefined ? undefined : html` <span class="bad">${problem}</span>`}`;
      },
    },
    {
      key: "blocks",
      title: "Blocks",
      isNumber: true,
      sortBy: ({ blocks }) => blocks?.count ?? -1,
      cell: ({ blocks }) => (blocks === undefined ? "–" : formatCount(blocks.count)),
    },
    {
      key: "oldest",
      title: "From",
      isDetail: true,
      sortBy: ({ blocks }) => blocks?.minTimeMs ?? 0,
      cell: ({ blocks }) => formatTime(blocks?.minTimeMs).slice(0, 16),
    },
    {
      key: "newest",
      title: "To (UTC)",
      isDetail: true,
      sortBy: ({ blocks }) => blocks?.maxTimeMs ?? 0,
      cell: ({ blocks }) => formatTime(blocks?.maxTimeMs).slice(0, 16),
    },
  ];
}
