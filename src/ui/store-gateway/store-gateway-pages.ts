/** `/store-gateway/tenants` and `/store-gateway/tenant/TENANT/blocks`: what is in the bucket, and what of it this gateway has at hand. */

import { blocksJson } from "../blocks/blocks-json.ts";
import { blocksHandler } from "../blocks/blocks-routes.ts";
import type {
  BlocksSource,
  BucketBlock,
  TenantBlocks,
  TenantSummary,
} from "../blocks/blocks-source.ts";
import { blocksTable } from "../blocks/blocks-table.ts";
import { blockFigures, blockNotices, blocksView, figure } from "../blocks/blocks-view.ts";
import { blocksPath, plannedJobsPath } from "../blocks/paths.ts";
import { bucketTenantsTable } from "../blocks/tenants-table.ts";
import { formatAgo, formatCount, rfc3339 } from "../format.ts";
import { type Html, html } from "../html.ts";
import type { PageFrame } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";
import type { Column } from "../sorted-table.ts";
import { type Verdict, verdictCard } from "../verdict.ts";
import type {
  GatewayBlock,
  GatewayContents,
  StoreGatewayPageSource,
} from "./store-gateway-source.ts";

export interface StoreGatewayPagesSources {
  readonly blocks: BlocksSource;
  readonly storeGateway: StoreGatewayPageSource;
  /** This process has its pages too. */
  readonly hasCompactor: boolean;
}

export function storeGatewayHandlers(
  frame: PageFrame,
  { blocks, storeGateway, hasCompactor }: StoreGatewayPagesSources,
): Record<"tenants" | "tenantBlocks", PageHandler> {
  return {
    tenants: blocksHandler(frame, {
      title: "Store-gateway",
      load: async () => {
        const tenants = await blocks.tenants();
        const contents = storeGateway.status();
        const nowMs = blocks.nowMs();
        return {
          title: "Store-gateway",
          json: () => tenantsJson(tenants, contents, nowMs),
          page: (parameters) => tenantsPage(frame, { tenants, contents, nowMs, parameters }),
        };
      },
    }),
    tenantBlocks: blocksHandler(frame, {
      title: "Blocks",
      load: async (tenant) => {
        const content = await blocks.blocks(tenant);
        const nowMs = blocks.nowMs();
        return {
          title: `Blocks of ${tenant}`,
          json: () => blocksJson(tenant, content, nowMs),
          page: (parameters) =>
            blocksPage(content, {
              tenant,
              nowMs,
              parameters,
              contents: storeGateway.status(),
              jobsHref: hasCompactor ? `${frame.pathPrefix}${plannedJobsPath(tenant)}` : undefined,
            }),
        };
      },
    }),
  };
}

/** Mimir's keys, and those of this gateway. */
function tenantsJson(
  tenants: readonly TenantSummary[],
  { lastSyncMs, failure, blocks }: GatewayContents,
  nowMs: number,
): object {
  return {
    now: rfc3339(nowMs),
    tenants: tenants.map(({ tenant }) => tenant),
    last_sync: rfc3339(lastSyncMs ?? 0),
    sync_failure: failure ?? null,
    blocks: blocks.map(({ tenant, ulid, isOnDisk, isInMemory }) => ({
      tenant,
      block_id: ulid,
      on_disk: isOnDisk,
      in_memory: isInMemory,
    })),
  };
}

interface TenantsPageData {
  readonly tenants: readonly TenantSummary[];
  readonly contents: GatewayContents;
  readonly nowMs: number;
  readonly parameters: URLSearchParams;
}

function tenantsPage(frame: PageFrame, data: TenantsPageData): Html {
  const { tenants, contents, nowMs, parameters } = data;
  const { blocks } = contents;
  return html`<h1>Store-gateway</h1>
<p class="soft" data-key="purpose">Serves the blocks in object storage to queriers. It keeps each block's index header on disk, and in memory while it is in use; the rest is read from the bucket.</p>
${verdictCard(syncVerdict(contents, nowMs))}
<div class="grid figures" data-key="figures">
${figure("Blocks owned", formatCount(blocks.length), "")}
${figure("Index headers on disk", formatCount(count(blocks, "isOnDisk")), "")}
${figure("In memory", formatCount(count(blocks, "isInMemory")), "")}
</div>
${bucketTenantsTable(tenants, {
  parameters,
  hrefOf: (tenant) => `${frame.pathPrefix}${blocksPath(tenant)}`,
  columns: hereColumns(blocks),
})}
<p class="soft" data-key="others">The most recent blocks, and those owned by other store-gateways, are loaded on demand when a querier requests them here.</p>`;
}

function syncVerdict({ lastSyncMs, failure }: GatewayContents, nowMs: number): Verdict {
  const since = lastSyncMs === undefined ? undefined : formatAgo(nowMs - lastSyncMs);
  if (failure !== undefined) {
    return {
      tone: lastSyncMs === undefined ? "bad" : "warn",
      title: "The last sync with the bucket failed",
      facts: [
        failure,
        since === undefined
          ? "No sync has succeeded since this process started."
          : `The blocks found ${since} are served; newer blocks are loaded when a querier requests them.`,
      ],
      advice: [
        "Check that the bucket is reachable and the credentials are valid; the sync is retried every minute.",
      ],
    };
  }
  if (since === undefined) {
    return {
      tone: "warn",
      title: "Syncing blocks from the bucket",
      facts: ["Queries are served meanwhile: a block that is not loaded yet is fetched on demand."],
      advice: [],
    };
  }
  return { tone: "good", title: `Synced with the bucket ${since}`, facts: [], advice: [] };
}

function count(blocks: readonly GatewayBlock[], of: "isOnDisk" | "isInMemory"): number {
  return blocks.filter((block) => block[of]).length;
}

function hereColumns(blocks: readonly GatewayBlock[]): Column<TenantSummary>[] {
  const byTenant = Map.groupBy(blocks, ({ tenant }) => tenant);
  const column = (
    key: string,
    title: string,
    of: (blocks: readonly GatewayBlock[]) => number,
  ): Column<TenantSummary> => {
    const value = ({ tenant }: TenantSummary): number => of(byTenant.get(tenant) ?? []);
    return { key, title, isNumber: true, sortBy: value, cell: (row) => formatCount(value(row)) };
  };
  return [
    column("here", "Owned", ({ length }) => length),
    column("disk", "On disk", (own) => count(own, "isOnDisk")),
    column("memory", "In memory", (own) => count(own, "isInMemory")),
  ];
}

interface BlocksPageData {
  readonly jobsHref: string | undefined;
  readonly tenant: string;
  readonly contents: GatewayContents;
  readonly nowMs: number;
  readonly parameters: URLSearchParams;
}

function blocksPage(content: TenantBlocks, data: BlocksPageData): Html {
  const { tenant, contents, nowMs, parameters } = data;
  const title = html`<h1>Blocks of ${tenant}</h1>
<p class="soft" data-key="purpose"><a href="../../tenants">All tenants</a>${data.jobsHref && html`, <a href="${data.jobsHref}">planned jobs</a>`}. Read from the bucket ${formatAgo(nowMs - content.readAtMs)}.</p>`;
  if (content.blocks.length === 0) {
    return html`${title}${blockNotices(content, nowMs)}<section data-key="none">This tenant has no blocks in the bucket. Its newest samples are in the ingesters, which upload a block for each two-hour range about an hour after it ends.</section>`;
  }
  const view = blocksView(content, data);
  const own = new Map(
    contents.blocks.filter((block) => block.tenant === tenant).map((block) => [block.ulid, block]),
  );
  return html`${title}
${blockNotices(content, nowMs)}
${blockFigures(content.blocks)}
${view.timeLine}
${view.panel}
<section data-key="table">${blocksTable(view.shown, {
    parameters,
    nowMs,
    hrefOf: view.hrefOf,
    columns: own.size === 0 ? [] : [placeColumn(own)],
  })}</section>`;
}

function placeColumn(own: ReadonlyMap<string, GatewayBlock>): Column<BucketBlock> {
  const place = ({ meta }: BucketBlock): string => {
    const block = own.get(meta.ulid);
    if (block === undefined) return "";
    return block.isInMemory ? "in memory" : block.isOnDisk ? "on disk" : "not fetched yet";
  };
  return { key: "here", title: "At this gateway", sortBy: place, cell: place };
}
