/**
 * Uploads the blocks of one directory, oldest first. What is in the bucket is kept in `thanos.shipper.json` beside them, in the
 * format of Thanos, so that Prometheus (`--storage.tsdb.delay-compact-file.path`) and Thanos can read it.
 */
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../base/clock.ts";
import { CorruptionError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import type { BlockRange } from "../base/time-range.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { BlockFile, BlockMeta, ThanosSection } from "../tsdb/block/block-meta.ts";
import { parseBlockMeta } from "../tsdb/block/block-meta-json.ts";
import { formatBlockMeta } from "../tsdb/block/format-block-meta.ts";
import { discardBlockOutput } from "../tsdb/data-remover.ts";
import { INGESTER, isPartialCut } from "./block-source.ts";
import { readListedMeta } from "./bucket-index-builder.ts";
import { deletionEndText } from "./deletions/pending-writes.ts";
import { deletionOfBackfill, warnOfReturningSeries } from "./deletions/returning-series.ts";
import { readStamp, withStamp } from "./ingested.ts";
import { CHUNKS_DIRECTORY, INDEX_FILE, isUlid, META_FILE } from "./layout.ts";
import { withoutOwnLabels } from "./own-labels.ts";
import { ShippedParts } from "./shipped-parts.ts";
import { TombstoneShipper } from "./tombstone-shipper.ts";
import { PART_FOLDER, unshippedRange, writePart } from "./unshipped-part.ts";
import { uploadBlock } from "./upload-block.ts";

export const SHIPPED_FILE = "thanos.shipper.json";
const SHIPPED_VERSION = 1;
const SEGMENT_HEADER_BYTES = 8;

export interface ShipperOptions {
  readonly tenant: string;
  /** Has the blocks, one folder each. */
  readonly directory: string;
  /** Labels that all series of the blocks get in the bucket; the blocks' own win. */
  readonly labels?: Readonly<Record<string, string>>;
  /** Who made the blocks, if they do not say it. */
  readonly source: string;
  /** Blocks that were compacted more often are not uploaded. */
  readonly levelMax: number;
  /** By the time of their samples, not by when they were written: a block that Prometheus compacted is newer than later ones. */
  readonly isInTimeOrder?: boolean;
  /** Other blocks are left alone. Absent: all are uploaded. */
  readonly isOwn?: (ulid: string) => boolean;
}

export interface ShipperDependencies {
  readonly files: FileSystem;
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ShipperMetrics;
  readonly beforeUpload?: (tenant: string, ulid: string, meta: BlockMeta) => Promise<void>;
  readonly afterUpload?: (tenant: string, meta: BlockMeta) => void;
}

/** What is counted under names of the component that ships. */
export interface ShipperMetrics {
  readonly uploads: { inc(): void };
  readonly uploadFailures: { inc(): void };
  readonly lastUploadSeconds: { set(seconds: number): void };
}

export class Shipper {
  readonly #options: ShipperOptions;
  readonly #deps: ShipperDependencies;
  readonly #tombstones: TombstoneShipper;
  /** Only where compacted blocks are uploaded. */
  readonly #parts: ShippedParts | undefined;
  #shipped: ReadonlySet<string> | undefined;
  /** ULIDs of the backfilled blocks whose wait has been logged. */
  readonly #waiting = new Set<string>();

  constructor(options: ShipperOptions, deps: ShipperDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#parts = options.levelMax > 1 ? new ShippedParts() : undefined;
    this.#tombstones = new TombstoneShipper(
      { ...options, hasSameLabels: (ulid, signal) => this.#hasSameLabels(ulid, signal) },
      deps,
    );
  }

  /** Reads the list of uploaded blocks ahead of the first `ship`. */
  async load(): Promise<void> {
    const ulids = await this.#read();
    this.#shipped ??= ulids;
  }

  /** False also before the first `load` or `ship`. */
  isShipped(ulid: string): boolean {
    return this.#shipped?.has(ulid) === true;
  }

  /** The bucket lacks the block, so the next `ship` uploads it again. Not during a `ship`. */
  async forget(ulid: string): Promise<void> {
    this.#shipped = new Set(this.#shipped ?? (await this.#read())).difference(new Set([ulid]));
    // On a full disk the next start finds that out again.
    await this.#write(this.#shipped).catch(() => undefined);
  }

  /**
   * How far uploads are known to have come; 0: not at all. Uploaded blocks that can no longer be read prove nothing.
   */
  async shippedUntilMs(): Promise<number> {
    const nowMs = this.#deps.clock.nowMs();
    let untilMs = 0;
    for (const ulid of this.#shipped ?? (await this.#read())) {
      const meta = await this.#readMeta(ulid).catch(() => undefined);
      // A block that ends in the future says nothing of how far uploads have come.
      if (meta !== undefined && meta.maxTimeMs <= nowMs && !this.#isPartial(meta))
        untilMs = Math.max(untilMs, meta.maxTimeMs);
    }
    return untilMs;
  }

  /**
   * Uploads what is not in the bucket yet, and forgets blocks that are gone. A block that was compacted out of uploaded ones is there
   * already; of one that has more in it, the new time goes up (unshipped-part.ts). Ends with the first failure, which it throws: later blocks wait, so
   * that the bucket has no gap where the blocks have none. Everything done so far is remembered.
   */
  async ship(signal?: AbortSignal): Promise<{ readonly uploaded: number }> {
    const { files } = this.#deps;
    const { directory } = this.#options;
    const known = this.#shipped ?? (await this.#read());
    const ulids = (await files.list(directory)).filter(isUlid);
    const kept = new Set([...known].filter((ulid) => ulids.includes(ulid)));
    await this.#rememberParts(kept);
    let uploaded = 0;
    const invalid: unknown[] = [];
    try {
      const waiting = ulids.filter((one) => !kept.has(one));
      for (const ulid of await this.#inOrder(waiting, invalid)) {
        signal?.throwIfAborted();
        if (this.#options.isOwn?.(ulid) === false) continue;
        const meta = await this.#readMeta(ulid);
        if (meta === undefined || meta.compaction.level > this.#options.levelMax) continue;
        const isStored = isMadeOf(meta, new Set([...known, ...kept])) || this.#parts?.addUpTo(meta);
        if (!isStored && (await this.#hasSamples(meta))) {
          const parents = (meta.compaction.parents ?? []).filter(
            (one) => known.has(one.ulid) || kept.has(one.ulid),
          );
          if (await this.#mustWait(meta, parents)) {
            // They are gone, and the next run has to know that they were uploaded.
            for (const parent of parents) kept.add(parent.ulid);
            continue;
          }
          const range = unshippedRange(meta, (one) => known.has(one) || kept.has(one));
          await this.#upload(meta, range, signal);
          uploaded++;
        } else if (meta.compaction.parents?.length === 1) {
          // Prometheus rewrites a single block only to apply its tombstones, which may have come and gone since the last look.
          this.#tombstones.warnNotApplied(ulid);
        }
        kept.add(ulid);
        this.#parts?.add(meta);
      }
    } catch (error) {
      // Blocks that are gone may be the parents of one that waits.
      for (const ulid of known) kept.add(ulid);
      throw error;
    } finally {
      if (!isSame(known, kept)) await this.#write(kept);
      this.#shipped = kept;
    }
    // An ingester's tombstones are of series deletions, which the compactor applies to the bucket.
    if (this.#options.source !== INGESTER) await this.#tombstones.ship(kept, signal);
    if (invalid.length > 0) throw invalid[0];
    return { uploaded };
  }

  /**
   * Whether the block has a backfill that a pending series deletion would delete. Prometheus merges a backfill with the blocks that
   * it overlaps within a minute, so the result waits too. Prometheus' own blocks end after the uploaded ones, or are marked as
   * partial. They have the samples that the request means, and do not wait.
   */
  async #mustWait(
    meta: BlockMeta,
    shippedParents: readonly Pick<BlockMeta, "ulid" | "maxTimeMs">[],
  ): Promise<boolean> {
    const { tenant, directory, source } = this.#options;
    const { ulid, maxTimeMs } = meta;
    if (source === INGESTER || isPartialCut(meta)) return false;
    const endsWithParent = shippedParents.some(
      (parent) => parent.maxTimeMs >= maxTimeMs && !this.#parts?.isPartial(parent.ulid),
    );
    if (!endsWithParent && maxTimeMs > (await this.shippedUntilMs())) return false;
    const thanos = await this.#thanosSection(meta);
    const upload = { tenant, directory: `${directory}/${ulid}`, meta: { ...meta, thanos } };
    const deletion = await deletionOfBackfill(upload, this.#deps);
    if (deletion === undefined) {
      this.#waiting.delete(ulid);
      return false;
    }
    if (!this.#waiting.has(ulid)) {
      const fields = {
        user: tenant,
        block: ulid,
        deletion: deletion.id,
        ends: deletionEndText(deletion),
      };
      this.#deps.logger.warn(
        fields,
        "a backfilled block is uploaded only when a series deletion has ended",
      );
    }
    this.#waiting.add(ulid);
    return true;
  }

  #isPartial(meta: BlockMeta): boolean {
    return isPartialCut(meta) || this.#parts?.isPartial(meta.ulid) === true;
  }

  /** Other programs may leave out `stats`. */
  async #hasSamples({ ulid, stats }: BlockMeta): Promise<boolean> {
    if (stats.numSamples > 0) return true;
    const segments = (await unlessMissing(this.#segmentsOf(ulid))) ?? [];
    return segments.some(({ sizeBytes = 0 }) => sizeBytes > SEGMENT_HEADER_BYTES);
  }

  /** A block that cannot be read only costs an upload of the one that it is compacted into. */
  async #rememberParts(shipped: ReadonlySet<string>): Promise<void> {
    const parts = this.#parts;
    if (parts === undefined) return;
    for (const ulid of shipped) {
      const meta = parts.has(ulid) ? undefined : await this.#readMeta(ulid).catch(() => undefined);
      if (meta !== undefined) parts.add(meta);
    }
    parts.retain(shipped);
  }

  /** A cloned Prometheus has blocks that the original uploaded. Ingesters add no labels, and share no blocks. */
  async #hasSameLabels(ulid: string, signal: AbortSignal | undefined): Promise<boolean> {
    const { tenant, labels } = this.#options;
    if (labels === undefined) return true;
    const local = await this.#readMeta(ulid);
    const stored = await readListedMeta(
      this.#deps.bucket,
      tenant,
      { ulid, folder: tenant },
      signal,
    );
    return isDeepStrictEqual(
      withoutOwnLabels({ ...labels, ...local?.thanos?.labels }),
      withoutOwnLabels(stored?.thanos?.labels ?? {}),
    );
  }

  /** `invalid` gets why Prometheus cannot read a block either. Passing over any other would leave a gap in queries. */
  async #inOrder(ulids: readonly string[], invalid: unknown[]): Promise<readonly string[]> {
    if (!this.#options.isInTimeOrder) return ulids;
    const blocks: { readonly ulid: string; readonly endMs: number }[] = [];
    for (const ulid of ulids) {
      try {
        const meta = await this.#readMeta(ulid);
        blocks.push({ ulid, endMs: meta?.maxTimeMs ?? Number.MAX_SAFE_INTEGER });
      } catch (error) {
        const isFile = (error as { code?: unknown }).code === "ENOTDIR";
        if (!isFile && !(error instanceof CorruptionError)) throw error;
        invalid.push(error);
      }
    }
    return blocks.sort((left, right) => left.endMs - right.endMs).map(({ ulid }) => ulid);
  }

  /** undefined: not written to its end, or just removed. */
  async #readMeta(ulid: string): Promise<BlockMeta | undefined> {
    const file = `${this.#options.directory}/${ulid}/${META_FILE}`;
    const bytes = await readIfThere(this.#deps.files, file);
    return bytes === undefined ? undefined : parseBlockMeta(bytes, file);
  }

  /** `range`: only that part of the block is new. */
  async #upload(
    local: BlockMeta,
    range: BlockRange | undefined,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { clock, metrics, logger, files } = this.#deps;
    const { tenant, directory } = this.#options;
    const startMs = clock.monotonicMs();
    let meta = local;
    try {
      await this.#deps.beforeUpload?.(tenant, local.ulid, { ...local, ...range });
      if (range !== undefined) meta = await this.#partOf(local, range);
      const thanos = await this.#thanosSection(meta);
      const isIngested = this.#options.source === INGESTER && thanos.source === INGESTER;
      const stamp = isIngested ? await readStamp(this.#deps.bucket, tenant, signal) : undefined;
      const metaJson = formatBlockMeta(withStamp({ ...meta, thanos }, stamp));
      const folder = meta === local ? local.ulid : PART_FOLDER;
      const block = { tenant, ulid: meta.ulid, directory: `${directory}/${folder}`, metaJson };
      await uploadBlock({ ...block, resolutionMs: thanos.resolutionMs }, this.#deps, signal);
      if (this.#options.source !== INGESTER) {
        await warnOfReturningSeries({ ...block, meta: { ...meta, thanos } }, this.#deps);
      }
    } catch (error) {
      metrics.uploadFailures.inc();
      throw error;
    } finally {
      // The next part replaces whatever cannot be removed now.
      if (range !== undefined)
        await discardBlockOutput(files, `${directory}/${PART_FOLDER}`).catch(() => undefined);
    }
    this.#deps.afterUpload?.(tenant, meta);
    metrics.uploads.inc();
    metrics.lastUploadSeconds.set(clock.nowMs() / 1000);
    const durationMs = Math.round(clock.monotonicMs() - startMs);
    logger.info({ user: tenant, block: meta.ulid, durationMs }, "uploaded a block");
  }

  /** The whole block if the part cannot be written, as on a full disk: Prometheus drops its blocks in the end. */
  async #partOf(meta: BlockMeta, range: BlockRange): Promise<BlockMeta> {
    const { tenant, directory } = this.#options;
    return await writePart(this.#deps.files, directory, meta, range).catch((err: unknown) => {
      this.#deps.logger.warn(
        { user: tenant, block: meta.ulid, err },
        "cannot cut the new samples out of a compacted block; uploading all of it",
      );
      return meta;
    });
  }

  async #thanosSection({ ulid, thanos }: BlockMeta): Promise<ThanosSection> {
    const { labels, source } = this.#options;
    return {
      resolutionMs: 0,
      source,
      ...thanos,
      labels: { ...labels, ...thanos?.labels },
      files: thanos?.files ?? (await this.#filesOf(ulid)),
      uploadedAtMs: this.#deps.clock.nowMs(),
    };
  }

  async #filesOf(ulid: string): Promise<BlockFile[]> {
    const segments = await this.#segmentsOf(ulid);
    return [...segments, await this.#sized(ulid, INDEX_FILE), { path: META_FILE }];
  }

  async #segmentsOf(ulid: string): Promise<BlockFile[]> {
    const names = await this.#deps.files.list(
      `${this.#options.directory}/${ulid}/${CHUNKS_DIRECTORY}`,
    );
    return await Promise.all(names.map((name) => this.#sized(ulid, `${CHUNKS_DIRECTORY}/${name}`)));
  }

  async #sized(ulid: string, path: string): Promise<BlockFile> {
    const { sizeBytes } = await this.#deps.files.stat(`${this.#options.directory}/${ulid}/${path}`);
    return { path, sizeBytes };
  }

  /** Without the file, or with a damaged one, every block is looked for in the bucket once more. */
  #read(): Promise<ReadonlySet<string>> {
    return readShipped(this.#options.directory, this.#deps);
  }

  async #write(shipped: ReadonlySet<string>): Promise<void> {
    const text = JSON.stringify(
      { version: SHIPPED_VERSION, uploaded: [...shipped] },
      undefined,
      "\t",
    );
    await this.#deps.files.writeFileAtomic(
      `${this.#options.directory}/${SHIPPED_FILE}`,
      new TextEncoder().encode(text),
    );
  }
}

/** By its parents alone: blocks with different samples can have the same `compaction.sources`. */
function isMadeOf(
  { compaction: { parents = [] }, minTimeMs, maxTimeMs }: BlockMeta,
  shipped: ReadonlySet<string>,
): boolean {
  return (
    parents.every(({ ulid }) => shipped.has(ulid)) &&
    parents.some((parent) => parent.minTimeMs <= minTimeMs) &&
    parents.some((parent) => parent.maxTimeMs >= maxTimeMs)
  );
}

function isSame(left: ReadonlySet<string>, right: ReadonlySet<string>): boolean {
  return left.size === right.size && [...left].every((ulid) => right.has(ulid));
}

async function readIfThere(files: FileSystem, path: string): Promise<Uint8Array | undefined> {
  try {
    return await files.readFile(path);
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return undefined;
    throw error;
  }
}

/** The blocks of a directory that are recorded as uploaded. */
export async function readShipped(
  directory: string,
  { files, logger }: Pick<ShipperDependencies, "files" | "logger">,
): Promise<ReadonlySet<string>> {
  const file = `${directory}/${SHIPPED_FILE}`;
  const bytes = await readIfThere(files, file);
  if (bytes === undefined) return new Set();
  try {
    const fields = JSON.parse(new TextDecoder().decode(bytes)) as Record<string, unknown>;
    const { version, uploaded } = fields;
    if (version !== SHIPPED_VERSION) throw new Error(`version ${String(version)} is unknown`);
    const ulids = Array.isArray(uploaded) ? uploaded : [];
    return new Set(ulids.filter((ulid) => typeof ulid === "string"));
  } catch (err) {
    logger.warn({ err, file }, "the list of uploaded blocks is unreadable; rebuilding it");
    return new Set();
  }
}
