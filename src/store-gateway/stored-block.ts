/**
 * One block of the bucket, as a store-gateway has it:
 *
 *     known ──► header on disk ──► open: header in memory, its file open
 *                   ▲                   │ unused for a while
 *                   └───────────────────┘
 *
 * Each step is taken when somebody needs it, and once for all who ask at the same time. What is damaged on this disk is fetched again;
 * what is damaged in the bucket is remembered for a while, so that it is not fetched for each query. A header is also fetched again when a
 * querier knows other content under the block's ULID. If the disk fails, the header is opened on the index in the bucket instead.
 */

import type { ByteSource } from "../base/byte-source.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { Serial } from "../base/serial.ts";
import { contentId, contentIdOf } from "../blocks/block-version.ts";
import { idOfRead } from "../blocks/bucket-tombstones.ts";
import { type IndexHeader, openIndexHeader } from "../blocks/index-header-file.ts";
import { blockFile, INDEX_FILE } from "../blocks/layout.ts";
import { Block } from "../tsdb/block/block.ts";
import { segmentFile } from "../tsdb/block/block-files.ts";
import type { BlockHeader } from "../tsdb/block/block-header.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { parseBlockMeta } from "../tsdb/block/block-meta-json.ts";
import { ChangedHeaderError, openCheckedHeader } from "../tsdb/block/checked-header.ts";
import type { IndexPages } from "../tsdb/block/index-pages.ts";
import { isLossless } from "../tsdb/block/lossless.ts";
import type { SelectionCache } from "../tsdb/block/selection-cache.ts";
import type { Tombstones } from "../tsdb/block/tombstones.ts";
import type { BlockSources, Reading } from "./block-sources.ts";
import type { StoreGatewayMetrics } from "./metrics.ts";
import type { ReadTally } from "./read-tally.ts";

export interface StoredBlockDependencies {
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly sources: BlockSources;
  readonly selections: SelectionCache;
  readonly headerPages: IndexPages;
  /** For the indexes of lossless copies. */
  readonly copyPages?: IndexPages | undefined;
  readonly metrics: StoreGatewayMetrics;
  /** Told by how much the memory of its header and tombstones has changed. */
  readonly onResize?: (bytes: number) => void;
}

interface OpenBlock {
  readonly meta: BlockMeta;
  readonly file: IndexHeader;
  readonly header: BlockHeader;
  readonly contentId: string;
  /** The file is not replaced while these run. */
  readonly reads: Set<Promise<unknown>>;
  tombstones?:
    | { readonly id: string | undefined; readonly loaded: Promise<Tombstoned> }
    | undefined;
}

/** Cached shards and selections, which lack what was deleted, are found by their header, so it belongs to one set of tombstones. */
interface Tombstoned {
  readonly header: BlockHeader;
  readonly tombstones?: Tombstones | undefined;
  /** Of `tombstones`. */
  readonly id?: string;
}

export interface BlockUse {
  readonly tally: ReadTally;
  /** According to the bucket index; the file is read again when this changes. Empty: none. Undefined: the block is not indexed yet. */
  readonly tombstonesId: string | undefined;
  /** According to the querier's bucket index, if that has it. */
  readonly version: string | undefined;
}

/** Damage in the bucket is looked at again after so long: somebody may have repaired it. */
const DAMAGE_REMEMBERED_MS = 5 * 60_000;
/** A querier with an old index asks for a version that is gone, and must not cause a fetch with each query. */
const VERSION_REMEMBERED_MS = 5 * 60_000;
const VERSIONS_MAX = 16;

export class StoredBlock {
  readonly tenant: string;
  readonly ulid: string;
  folder: string;
  readonly #path: string;
  readonly #deps: StoredBlockDependencies;
  #open: Promise<OpenBlock> | undefined;
  /** Two fetches would write one temporary file, and a removal could take the file from under a load. */
  readonly #fileWork = new Serial();
  /** Until when the header counts as no older than each of these versions. */
  #fetchedFor: Map<string, number> | undefined;
  #users = 0;
  #memoryBytes = 0;
  #usedAtMs: number;
  #isOnDisk = false;
  /** The header was last read from the bucket, so a file of it may have older content. */
  #isFileOutdated = false;
  #damage: { readonly error: OpError; readonly untilMs: number } | undefined;

  /** `path`: of the file for its header. */
  constructor(tenant: string, ulid: string, path: string, deps: StoredBlockDependencies) {
    this.tenant = tenant;
    this.ulid = ulid;
    this.folder = tenant;
    this.#path = path;
    this.#deps = deps;
    this.#usedAtMs = deps.clock.monotonicMs();
  }

  get isOnDisk(): boolean {
    return this.#isOnDisk;
  }

  get isOpen(): boolean {
    return this.#open !== undefined;
  }

  /** Since when nobody has used it. Undefined: somebody does. */
  get idleMs(): number | undefined {
    return this.#users > 0 ? undefined : this.#deps.clock.monotonicMs() - this.#usedAtMs;
  }

  /**
   * Rejects with "corruption" if the block is damaged, "object-missing" if it is not in the bucket, "store-gateway-disk-failed" if the
   * disk fails again after the header was reopened, and what the bucket throws. What is read is counted in `tally`.
   */
  async use<Result>(use: BlockUse, run: (block: Block) => Promise<Result>): Promise<Result> {
    const { tally, version } = use;
    this.#users++;
    try {
      for (let hasReopened = false; ;) {
        const opening = this.#opened(tally);
        const open = await opening;
        // Another request has begun to replace it.
        if (opening !== this.#open) continue;
        if (version !== undefined && this.#mayBeOlder(open, version)) {
          await this.#openWith(() => this.#replace(open, version, tally));
          continue;
        }
        const read = this.#run(open, use, run);
        open.reads.add(read);
        try {
          return await read.finally(() => open.reads.delete(read));
        } catch (error) {
          if (!(error instanceof ChangedHeaderError || isOfDisk(error)) || hasReopened) throw error;
          hasReopened = true;
          if (opening === this.#open) await this.#openWith(() => this.#reopen(open, error, tally));
        }
      }
    } catch (error) {
      throw isOfDisk(error) ? diskFailed(this.#path, error) : error;
    } finally {
      this.#users--;
      this.#usedAtMs = this.#deps.clock.monotonicMs();
    }
  }

  async #run<Result>(
    open: OpenBlock,
    { tally, tombstonesId }: BlockUse,
    run: (block: Block) => Promise<Result>,
  ): Promise<Result> {
    const view = await this.#tombstoned(open, tombstonesId, tally);
    if (view.id !== undefined) tally.tombstones.set(this.ulid, view.id);
    const reading = { tally, isRenewed: false, contentId: open.contentId };
    try {
      return await run(await this.#blockFor(open, view, reading));
    } catch (error) {
      if (!isDamage(error)) throw error;
      // It may have come about on the way, and then a cache would keep it.
      return await run(await this.#blockFor(open, view, { ...reading, isRenewed: true }));
    }
  }

  #mayBeOlder(open: OpenBlock, version: string): boolean {
    if (contentIdOf(version) === open.contentId) return false;
    return (this.#fetchedFor?.get(version) ?? -Infinity) <= this.#deps.clock.monotonicMs();
  }

  async #replace(old: OpenBlock, version: string, tally: ReadTally): Promise<OpenBlock> {
    await Promise.allSettled(old.reads);
    await old.file.close();
    const open = await this.#fetchAndRead(tally);
    const recent = [...(this.#fetchedFor ?? [])].slice(1 - VERSIONS_MAX);
    const untilMs = this.#deps.clock.monotonicMs() + VERSION_REMEMBERED_MS;
    this.#fetchedFor = new Map(recent).set(version, untilMs);
    return open;
  }

  async #reopen(old: OpenBlock, cause: Error, tally: ReadTally): Promise<OpenBlock> {
    await Promise.allSettled(old.reads);
    await old.file.close();
    return await (isOfDisk(cause) ? this.#readFromBucket(cause, tally) : this.#load(tally));
  }

  /** Fetches the header, if it is not on disk. */
  async prepare(tally: ReadTally): Promise<void> {
    if (this.#isOnDisk || this.isOpen) return;
    this.#users++;
    try {
      await this.#fileWork.run(async () => {
        this.#isOnDisk = await this.#isThere();
        if (!this.#isOnDisk) await this.#fetch(tally);
      });
    } finally {
      this.#users--;
    }
  }

  /** Frees its memory, unless somebody uses it. */
  async unload(): Promise<void> {
    const open = this.#open;
    if (open === undefined || this.#users > 0) return;
    this.#open = undefined;
    this.#resize(0);
    const { file } = await open;
    await file.close();
    this.#deps.metrics.headerUnloads.inc();
  }

  /** From memory and disk. False: it is in use, and must not be forgotten. */
  async remove(): Promise<boolean> {
    if (this.#users > 0) return false;
    await this.#fileWork.run(async () => {
      // A load that was asked for since waits behind this.
      if (this.#users > 0) return;
      await this.unload();
      await this.#deps.files.remove(this.#path);
      this.#isOnDisk = false;
    });
    return !this.isOpen && this.#users === 0;
  }

  #opened(tally: ReadTally): Promise<OpenBlock> {
    const damage = this.#damage;
    if (damage !== undefined && this.#deps.clock.monotonicMs() < damage.untilMs) {
      return Promise.reject(damage.error);
    }
    return this.#open ?? this.#openWith(() => this.#load(tally));
  }

  #openWith(load: () => Promise<OpenBlock>): Promise<OpenBlock> {
    this.#open = this.#fileWork.run(load).then(
      (open) => {
        this.#resize(open.header.memoryBytes);
        return open;
      },
      (error: unknown) => {
        this.#open = undefined;
        this.#resize(0);
        throw error;
      },
    );
    return this.#open;
  }

  #resize(bytes: number): void {
    const changeBytes = bytes - this.#memoryBytes;
    this.#memoryBytes = bytes;
    this.#deps.onResize?.(changeBytes);
  }

  async #load(tally: ReadTally): Promise<OpenBlock> {
    const { clock, metrics } = this.#deps;
    const startMs = clock.monotonicMs();
    metrics.headerLoads.inc();
    try {
      return (await this.#readFromDisk()) ?? (await this.#fetchAndRead(tally));
    } catch (error) {
      metrics.headerLoadFailures.inc();
      throw error;
    } finally {
      metrics.headerLoadSeconds.observe((clock.monotonicMs() - startMs) / 1000);
    }
  }

  /** Undefined: it is not there, or cannot be used. */
  async #readFromDisk(): Promise<OpenBlock | undefined> {
    if (this.#isFileOutdated) return undefined;
    try {
      const open = await this.#read();
      this.#isOnDisk = true;
      return open;
    } catch (error) {
      if (isDamage(error) || isOfDisk(error)) return undefined;
      throw error;
    }
  }

  async #fetchAndRead(tally: ReadTally): Promise<OpenBlock> {
    try {
      await this.#fetch(tally);
      return await this.#read();
    } catch (error) {
      if (isOfDisk(error)) return await this.#readFromBucket(error, tally);
      this.#remember(error);
      throw error;
    }
  }

  async #readFromBucket(cause: Error, tally: ReadTally): Promise<OpenBlock> {
    const { sources, logger } = this.#deps;
    logger.warn(
      { user: this.tenant, block: this.ulid, path: this.#path, reason: cause.message },
      "cannot keep the index header in -blocks-storage.bucket-store.sync-dir; reading it from the bucket, which is slower",
    );
    this.#isFileOutdated = true;
    try {
      const header = await sources.bucketHeader(this, tally);
      const open = await this.#openOn(header);
      header.useCache();
      return open;
    } catch (error) {
      this.#remember(error);
      throw error;
    }
  }

  async #fetch(tally: ReadTally): Promise<void> {
    const { files, sources, metrics } = this.#deps;
    metrics.blockLoads.inc();
    try {
      await files.makeDirectory(this.#path.slice(0, this.#path.lastIndexOf("/")));
      await sources.fetchHeader({ block: this, path: this.#path, files, tally });
      this.#isOnDisk = true;
      this.#isFileOutdated = false;
    } catch (error) {
      metrics.blockLoadFailures.inc();
      this.#remember(error);
      throw error;
    }
  }

  #remember(error: unknown): void {
    if (!isDamage(error)) return;
    this.#damage = { error, untilMs: this.#deps.clock.monotonicMs() + DAMAGE_REMEMBERED_MS };
  }

  async #read(): Promise<OpenBlock> {
    const indexKey = blockFile(this.folder, this.ulid, INDEX_FILE);
    return await this.#openOn(await openIndexHeader(this.#deps.files, this.#path, indexKey));
  }

  async #openOn(file: IndexHeader): Promise<OpenBlock> {
    try {
      const meta = parseBlockMeta(file.metaJson, blockFile(this.folder, this.ulid, "meta.json"));
      return {
        meta,
        file,
        header: await openCheckedHeader(file.index, this.#deps.headerPages),
        contentId: contentId(file.metaJson, file.index.sizeBytes, file.segmentSizesBytes),
        reads: new Set(),
      };
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  async #isThere(): Promise<boolean> {
    try {
      await this.#deps.files.stat(this.#path);
      return true;
    } catch (error) {
      if (isNoFile(error)) return false;
      throw error;
    }
  }

  #tombstoned(open: OpenBlock, id: string | undefined, tally: ReadTally): Promise<Tombstoned> {
    const last = open.tombstones;
    if (last !== undefined && last.id === id) return last.loaded;
    const load = async (): Promise<Tombstoned> => {
      const hadSome = (await last?.loaded)?.tombstones !== undefined;
      // Tombstones that were found here outweigh an index that does not have them yet.
      if (id === "" && !hadSome) return { header: open.header };
      const found = await this.#deps.sources.tombstones(this, open.meta, tally);
      if (found === undefined) {
        this.#resize(open.header.memoryBytes);
        return { header: open.header };
      }
      const { tombstones, sizeBytes } = found;
      const header = await openCheckedHeader(open.file.index, this.#deps.headerPages);
      this.#resize(open.header.memoryBytes + header.memoryBytes + tombstones.memoryBytes);
      return { tombstones, id: idOfRead(id, sizeBytes), header };
    };
    const loaded = load().catch((error: unknown) => {
      open.tombstones = undefined;
      throw error;
    });
    open.tombstones = { id, loaded };
    return loaded;
  }

  /** A view of the block for one request, which counts what that reads. */
  #blockFor(
    { meta, file }: OpenBlock,
    { header, tombstones }: Tombstoned,
    reading: Reading,
  ): Promise<Block> {
    const { sources, selections, copyPages } = this.#deps;
    const segments = file.segmentSizesBytes.map(
      (sizeBytes, i): ByteSource => sources.chunks(this, segmentFile(i + 1), sizeBytes, reading),
    );
    const stored = sources.index(this, file.index.sizeBytes, header.toc, reading);
    // Copies are few, and every long query reads their indexes.
    const pages = isLossless(meta) ? copyPages : undefined;
    const index = pages?.over(stored, file, reading.isRenewed) ?? stored;
    return Block.open(
      { meta, index, segments, tombstones },
      { header, patterns: sources.patterns, selections },
    );
  }
}

function isDamage(error: unknown): error is OpError {
  return error instanceof OpError && error.code === "corruption";
}

function isNoFile(error: unknown): boolean {
  return isOfDisk(error) && error.code === "ENOENT";
}

function isOfDisk(error: unknown): error is Error & { readonly code: string } {
  const isPlain = error instanceof Error && !(error instanceof OpError);
  return isPlain && "code" in error && /^E[A-Z]+$/.test(String(error.code));
}

function diskFailed(path: string, cause: Error & { readonly code: string }): OpError {
  return new OpError(
    "store-gateway-disk-failed",
    `store-gateway disk error (${cause.code}) at ${path}; see -blocks-storage.bucket-store.sync-dir`,
    {},
    { cause },
  );
}
