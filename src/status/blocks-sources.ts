/** What the pages of blocks show, from the bucket and from the components that this process has. */

import type { Clock } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { withTtlCache } from "../base/ttl-cache.ts";
import type { BucketIndex } from "../blocks/bucket-index.ts";
import { buildBucketIndex } from "../blocks/bucket-index-builder.ts";
import { readBucketIndex } from "../blocks/bucket-index-json.ts";
import type { BucketIndexes } from "../blocks/bucket-indexes.ts";
import { NO_COMPACT_MARK_FILE } from "../blocks/layout.ts";
import { whyNotToCompact } from "../blocks/marks.ts";
import { listTenants } from "../blocks/tenants.ts";
import type { ObjectStorage } from "../bucket/object-storage.ts";
import type { Compactor } from "../compactor/compactor.ts";
import { Inventories } from "../compactor/inventory.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { StoreGatewayStatus } from "../store-gateway/store-gateway.ts";
import type {
  BlocksSource,
  BucketBlock,
  TenantBlocks,
  TenantSummary,
} from "../ui/blocks/blocks-source.ts";
import type { BlocksPagesSources } from "../ui/blocks-pages.ts";
import type { CompactorPageSource } from "../ui/compactor/compactor-source.ts";

/** Those of `Parts` that the process has. */
export interface BlocksPagesParts {
  readonly bucket?: Pick<ObjectStorage, "bucketFor">;
  /** Absent: the indexes that compactors have written are read instead. */
  readonly bucketIndexes?: Pick<BucketIndexes, "get">;
  readonly storeGateway?: { readonly status: StoreGatewayStatus };
  readonly compactor?: { readonly compactor: Pick<Compactor, "status" | "plannedJobs"> };
}

/** Pages refresh themselves every few seconds: the bucket is not asked each time. */
const FRESH_MS = 30_000;
/** Whose blocks are kept at hand. */
const TENANTS_MAX = 8;
/** Of more tenants, the page has the names only. */
const SUMMARIES_MAX = 500;
/** An open page lists at most two tenants a second, however many there are. */
const FRESH_PER_TENANT_MS = 500;
const REQUESTS_MAX = 16;

/** Undefined: this process neither serves nor compacts blocks. */
export function blocksSources(
  clock: Clock,
  { bucket, bucketIndexes, storeGateway, compactor }: BlocksPagesParts,
): BlocksPagesSources | undefined {
  if (storeGateway === undefined && compactor === undefined) return undefined;
  if (bucket === undefined) return undefined;
  return {
    blocks: blocksSource(clock, bucket.bucketFor("pages"), bucketIndexes),
    ...(storeGateway && { storeGateway: { status: () => storeGateway.status } }),
    ...(compactor && { compactor: compactorSource(clock, compactor.compactor) }),
  };
}

function compactorSource(
  clock: Clock,
  compactor: Pick<Compactor, "status" | "plannedJobs">,
): CompactorPageSource {
  const plans = withTtlCache(clock, {
    ttlMs: FRESH_MS,
    entriesMax: TENANTS_MAX,
    load: (tenant) => compactor.plannedJobs(tenant),
  });
  return { status: () => compactor.status, plannedJobs: (tenant) => plans(tenant) };
}

function blocksSource(
  clock: Clock,
  bucket: Bucket,
  indexes: Pick<BucketIndexes, "get"> | undefined,
): BlocksSource {
  const inventories = new Inventories(bucket, clock);
  const tenants = tenantSummaries(
    clock,
    bucket,
    (tenant) => indexes?.get(tenant) ?? writtenIndex(bucket, tenant),
  );
  const blocks = withTtlCache(clock, {
    ttlMs: FRESH_MS,
    entriesMax: TENANTS_MAX,
    load: (tenant) => tenantBlocks(bucket, inventories, tenant, clock.nowMs()),
    onEvict: (tenant) => inventories.forget(tenant),
  });
  return {
    nowMs: () => clock.nowMs(),
    tenants,
    blocks: (tenant) => blocks(tenant),
  };
}

interface Listing {
  /** After an error, that of the last listing that succeeded. */
  readonly index: BucketIndex | undefined;
  readonly atMs: number;
  readonly error?: string;
}

/** From listings: a bucket index lacks the blocks that were uploaded since it was written. */
function tenantSummaries(
  clock: Clock,
  bucket: Bucket,
  indexOf: (tenant: string) => Promise<BucketIndex | undefined>,
): () => Promise<TenantSummary[]> {
  let listings = new Map<string, Listing>();
  const load = async (): Promise<TenantSummary[]> => {
    const tenants = await listTenants(bucket);
    const summarised = tenants.slice(0, SUMMARIES_MAX);
    const [atMs, nowMs] = [clock.monotonicMs(), clock.nowMs()];
    const freshMs = summarised.length * FRESH_PER_TENANT_MS;
    const entries = await mapConcurrently(summarised, REQUESTS_MAX, async (tenant) => {
      const last = listings.get(tenant);
      if (last !== undefined && atMs - last.atMs < freshMs) return [tenant, last] as const;
      try {
        // An earlier index saves reading the meta.json of the blocks that it has.
        const earlier = last?.index ?? (await indexOf(tenant));
        const { index } = await buildBucketIndex(bucket, tenant, earlier, { nowMs });
        return [tenant, { index, atMs }] as const;
      } catch (error) {
        return [tenant, { index: last?.index, atMs, error: errorMessage(error) }] as const;
      }
    });
    listings = new Map<string, Listing>(entries);
    return tenants.map((tenant) => summaryOf(tenant, listings.get(tenant)));
  };
  const cached = withTtlCache(clock, { ttlMs: FRESH_MS, entriesMax: 1, load });
  return () => cached("");
}

function summaryOf(tenant: string, listing: Listing | undefined): TenantSummary {
  if (listing?.error !== undefined) return { tenant, error: listing.error };
  const index = listing?.index;
  if (index === undefined) return { tenant };
  const leaving = new Set(index.deletionMarks.map(({ ulid }) => ulid));
  const blocks = index.blocks.filter(({ ulid }) => !leaving.has(ulid));
  const damagedCount = index.damagedBlocks?.filter(({ ulid }) => !leaving.has(ulid)).length ?? 0;
  const isEmpty = blocks.length === 0;
  return {
    tenant,
    ...(damagedCount > 0 && { damagedCount }),
    blocks: {
      count: blocks.length,
      minTimeMs: isEmpty ? undefined : least(blocks.map(({ minTimeMs }) => minTimeMs)),
      maxTimeMs: isEmpty ? undefined : -least(blocks.map(({ maxTimeMs }) => -maxTimeMs)),
    },
  };
}

/** Undefined: there is none, or it is damaged; the compactor will write another. */
async function writtenIndex(bucket: Bucket, tenant: string): Promise<BucketIndex | undefined> {
  try {
    return await readBucketIndex(bucket, tenant);
  } catch (error) {
    if (error instanceof OpError && error.code === "corruption") return undefined;
    throw error;
  }
}

/** Of more numbers than a call takes arguments. */
function least(values: readonly number[]): number {
  return values.reduce((smallest, value) => Math.min(smallest, value), Number.POSITIVE_INFINITY);
}

async function tenantBlocks(
  bucket: Bucket,
  inventories: Inventories,
  tenant: string,
  nowMs: number,
): Promise<TenantBlocks> {
  const { index, metas, listed, partial, damaged } = await inventories.take(tenant);
  const marks = new Map(index.deletionMarks.map((mark) => [mark.ulid, mark.deletionTimeMs]));
  const blocks = await mapConcurrently(metas, REQUESTS_MAX, async (meta): Promise<BucketBlock> => {
    const { ulid } = meta;
    const markedForDeletionMs = marks.get(ulid);
    const noCompact = listed.get(ulid)?.marks.get(NO_COMPACT_MARK_FILE);
    const keptBecause = noCompact && (await whyNotToCompact(bucket, noCompact.key));
    return {
      meta,
      ...(markedForDeletionMs === undefined ? {} : { markedForDeletionMs }),
      ...(keptBecause === undefined ? {} : { keptBecause }),
    };
  });
  return { readAtMs: nowMs, blocks, partial, damaged };
}
