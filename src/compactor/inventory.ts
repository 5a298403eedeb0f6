/** What lies in the bucket of one tenant, as a compactor has to know it. */

import { errorMessage, OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { ListedBlock } from "../blocks/block-listing.ts";
import type { BucketIndex, DamagedBlock, IndexedBlock } from "../blocks/bucket-index.ts";
import { buildBucketIndex, readListedMeta } from "../blocks/bucket-index-builder.ts";
import { tombstonesId } from "../blocks/bucket-tombstones.ts";
import { NO_COMPACT_MARK_FILE, NO_DOWNSAMPLE_MARK_FILE } from "../blocks/layout.ts";
import { type NoCompactReason, whyNotToCompact } from "../blocks/marks.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { withTombstonesHint } from "./plan/hints.ts";

const REQUESTS_MAX = 32;
const UNSUPPORTED: NoCompactReason = "unsupported-chunk-encoding";

export interface Inventory {
  readonly index: BucketIndex;
  /** Of all complete blocks, those that are marked too. `thanos.uploadedAtMs` is always there, and hints tell of tombstones. */
  readonly metas: readonly BlockMeta[];
  /** ULIDs. */
  readonly markedForDeletion: ReadonlySet<string>;
  readonly notToCompact: ReadonlySet<string>;
  /** Those of `notToCompact` that are intact and only cannot be merged. */
  readonly rewritable: ReadonlySet<string>;
  readonly notToDownsample: ReadonlySet<string>;
  readonly listed: ReadonlyMap<string, ListedBlock>;
  /** Directories without meta.json. */
  readonly partial: readonly string[];
  readonly damaged: readonly DamagedBlock[];
}

/** Remembers the metas that it has read: a block never changes under one ULID. */
export class Inventories {
  readonly #bucket: Bucket;
  readonly #known = new Map<string, Map<string, BlockMeta>>();
  readonly #indexes = new Map<string, BucketIndex>();
  /** By tenant, and then by the key and time of a no-compact mark. */
  readonly #reasons = new Map<string, Map<string, string | undefined>>();

  constructor(bucket: Bucket) {
    this.#bucket = bucket;
  }

  /** Rejects with what the bucket threw. */
  async take(tenant: string, nowMs: number, signal?: AbortSignal): Promise<Inventory> {
    const previous = this.#indexes.get(tenant);
    const built = await buildBucketIndex(this.#bucket, tenant, previous, { nowMs, signal });
    this.#indexes.set(tenant, built.index);
    const known = this.#known.get(tenant) ?? new Map<string, BlockMeta>();
    const damaged = [...built.damaged];
    const unknown = built.index.blocks.filter(({ ulid }) => !known.has(ulid));
    await mapConcurrently(unknown, REQUESTS_MAX, async (block) => {
      try {
        const folder = built.listed.get(block.ulid)?.folder ?? tenant;
        const meta = await this.#readMeta(tenant, folder, block, signal);
        if (meta !== undefined) known.set(block.ulid, meta);
      } catch (error) {
        if (!(error instanceof OpError && error.code === "corruption")) throw error;
        damaged.push({ ulid: block.ulid, message: errorMessage(error) });
      }
    });
    const metas = built.index.blocks.flatMap(({ ulid, tombstones }) => {
      const meta = known.get(ulid);
      return meta === undefined ? [] : [withTombstonesHint(meta, tombstonesId(tombstones))];
    });
    this.#known.set(tenant, new Map(known.entries().filter(([ulid]) => built.listed.has(ulid))));
    const markedWith = (file: string): ReadonlySet<string> =>
      new Set(built.listed.values().flatMap(({ ulid, marks }) => (marks.has(file) ? [ulid] : [])));
    return {
      index: built.index,
      metas,
      markedForDeletion: new Set(built.index.deletionMarks.map(({ ulid }) => ulid)),
      notToCompact: markedWith(NO_COMPACT_MARK_FILE),
      notToDownsample: markedWith(NO_DOWNSAMPLE_MARK_FILE),
      rewritable: await this.#rewritable(tenant, built.listed),
      listed: built.listed,
      partial: built.partial,
      damaged,
    };
  }

  /** Of a tenant that is gone, or somebody else's now. */
  forget(tenant: string): void {
    this.#known.delete(tenant);
    this.#indexes.delete(tenant);
    this.#reasons.delete(tenant);
  }

  async #rewritable(tenant: string, listed: Inventory["listed"]): Promise<ReadonlySet<string>> {
    const known = this.#reasons.get(tenant);
    const reasons = new Map<string, string | undefined>();
    const rewritable = new Set<string>();
    const marked = [...listed.values()].filter(({ marks }) => marks.size > 0);
    await mapConcurrently(marked, REQUESTS_MAX, async ({ ulid, marks }) => {
      const mark = marks.get(NO_COMPACT_MARK_FILE);
      if (mark === undefined) return;
      const id = `${mark.key} ${mark.modifiedMs}`;
      const reason = known?.get(id) ?? (await whyNotToCompact(this.#bucket, mark.key));
      reasons.set(id, reason);
      if (reason?.startsWith(UNSUPPORTED)) rewritable.add(ulid);
    });
    this.#reasons.set(tenant, reasons);
    return rewritable;
  }

  async #readMeta(
    tenant: string,
    folder: string,
    { ulid, uploadedAtMs }: IndexedBlock,
    signal: AbortSignal | undefined,
  ): Promise<BlockMeta | undefined> {
    const meta = await readListedMeta(this.#bucket, tenant, { ulid, folder }, signal);
    if (meta === undefined) return undefined;
    const thanos = meta.thanos ?? { labels: {}, resolutionMs: 0, source: "", files: [] };
    // Without a source, nothing made of the block would be recognised, and it would be downsampled over and over.
    const sources = meta.compaction.sources.length > 0 ? meta.compaction.sources : [ulid];
    return {
      ...meta,
      compaction: { ...meta.compaction, sources },
      thanos: { ...thanos, uploadedAtMs },
    };
  }
}
