/**
 * The blocks of one tenant on this machine: cut from its head, served until they are old and in the bucket.
 *
 *     ULID.tmp-for-creation/   being written, or written and not in the log yet
 *     ULID/                    the log says that the head is without its samples
 *     ULID.damaged/            was found unreadable, and is left to the operator
 *
 * So after a crash a sample is in the head or in a block, and in both only if the log is damaged (src/ingester/block-cutter.ts).
 */

import { maxOf } from "../base/arrays.ts";
import { CorruptionError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import { inclusive, overlaps, type TimeRange } from "../base/time-range.ts";
import { deletedRanges } from "../blocks/deletions/edge-points.ts";
import { readShipped } from "../blocks/shipper.ts";
import type { Matcher } from "../model/matchers.ts";
import { storedRange } from "../model/point-times.ts";
import { isCutFromHead } from "../replication/repair/repair-hint.ts";
import type { Block } from "../tsdb/block/block.ts";
import { CHUNKS_DIRECTORY, META_FILE, TOMBSTONES_FILE } from "../tsdb/block/block-files.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { openLocalBlock, readTombstones } from "../tsdb/block/local-block.ts";
import {
  formatTombstones,
  type SelectedRange,
  StoredTombstones,
} from "../tsdb/block/tombstones.ts";
import type { BlockRemoval, DataRemover } from "../tsdb/data-remover.ts";
import { type BlockFolder, DAMAGED, UNFINISHED } from "../tsdb/own-data.ts";
import type { BlockInventory } from "./block-inventory.ts";

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
  readonly remover: DataRemover;
  readonly inventory: BlockInventory;
  /** `isUploaded`: the bucket has the corrupt samples. */
  readonly onDataLoss?: ((isUploaded: boolean) => Promise<void>) | undefined;
  /** Whether repair can copy a lost block's samples from other ingesters. */
  readonly hasReplicas?: boolean | undefined;
  /** Called when queries stop finding some or all of a block's samples. */
  readonly onRemoval?: (meta: BlockMeta) => void;
}

export interface DeletedRange extends TimeRange {
  /** Of the request. */
  readonly id: string;
  readonly matchers: readonly Matcher[];
}

/** The objects of an open block. */
const BLOCK_BYTES = 8 * 1024;

interface Held {
  readonly ulid: string;
  readonly block: Block;
  readonly memoryBytes: number;
  readonly close: () => Promise<void>;
  readers: number;
  isRemoved: boolean;
}

export class LocalBlocks {
  readonly #tenant: string;
  readonly #directory: string;
  readonly #files: FileSystem;
  readonly #logger: Logger;
  readonly #remover: DataRemover;
  readonly #inventory: BlockInventory;
  readonly #onDataLoss: Dependencies["onDataLoss"];
  readonly #hasReplicas: boolean;
  readonly #onRemoval: Dependencies["onRemoval"];
  /** New tombstones reopen a block, which must not be removed meanwhile. */
  readonly #changes = new Serial();
  /** Oldest first. */
  #held: readonly Held[] = [];
  /** Written by an earlier process, which may not have come to log it. */
  #unfinished: BlockFolder[] = [];
  /** Blocks lie here that were set aside. */
  #hasDamaged = false;

  private constructor(tenant: string, directory: string, deps: Dependencies) {
    this.#tenant = tenant;
    this.#directory = directory;
    this.#files = deps.files;
    this.#logger = deps.logger;
    this.#remover = deps.remover;
    this.#inventory = deps.inventory;
    this.#onDataLoss = deps.onDataLoss;
    this.#hasReplicas = deps.hasReplicas === true;
    this.#onRemoval = deps.onRemoval;
  }

  /** `directory`: that of the tenant; `found`: the blocks in it. */
  static async open(
    tenant: string,
    directory: string,
    found: readonly BlockFolder[],
    deps: Dependencies,
  ): Promise<LocalBlocks> {
    const blocks = new LocalBlocks(tenant, directory, deps);
    for (const folder of found) {
      const { path, ulid, suffix, origin } = folder;
      if (origin === "half-removed") {
        await deps.remover.removeBlock(tenant, path, ulid, { reason: origin });
      } else if (suffix === UNFINISHED) blocks.#unfinished.push(folder);
      else if (suffix === DAMAGED) blocks.#hasDamaged = true;
      else await blocks.#adopt(ulid);
    }
    return blocks;
  }

  /**
   * After the replay. A block that the log does not name goes only if it was never completed, or if `isHeadWhole` shows that the head
   * has its samples. It does not if the block was published and the copy under that name is lost.
   */
  async settle(logged: ReadonlySet<string>, isHeadWhole: boolean): Promise<void> {
    for (const { path, ulid, origin } of this.#unfinished) {
      const directory = this.directory(ulid);
      const isNameTaken = await this.#exists(directory);
      const isLastCopy =
        !this.has(ulid) && (isNameTaken || (await this.#exists(directory + DAMAGED)));
      const isSpare = origin === "missing" || (isHeadWhole && !isLastCopy);
      if (!logged.has(ulid) && isSpare) await this.discard(ulid);
      else if (isNameTaken) {
        // A disk that was copied while the block was published has it under both names.
        this.#remover.reportKept([path], this.#tenant);
      } else {
        await this.#rename(ulid);
        await this.#adopt(ulid);
      }
    }
    this.#unfinished = [];
  }

  get metas(): readonly BlockMeta[] {
    return this.#held.map(({ block }) => block.meta);
  }

  get memoryBytes(): number {
    return this.#held.reduce((sum, { memoryBytes }) => sum + BLOCK_BYTES + memoryBytes, 0);
  }

  /** No block has a sample from this time on. -Infinity without blocks. */
  get endMs(): number {
    return maxOf(this.metas.map(({ maxTimeMs }) => maxTimeMs));
  }

  /** The end of the newest block that came from the head. */
  get cutUntilMs(): number {
    return maxOf(this.metas.filter(isCutFromHead).map(({ maxTimeMs }) => maxTimeMs));
  }

  has(ulid: string): boolean {
    return this.#held.some((held) => held.ulid === ulid);
  }

  /** Nobody misses the folder. */
  get isEmpty(): boolean {
    return this.#held.length === 0 && !this.#hasDamaged;
  }

  /** Where a block is written. */
  unfinishedDirectory(ulid: string): string {
    return `${this.#directory}/${ulid}${UNFINISHED}`;
  }

  directory(ulid: string): string {
    return `${this.#directory}/${ulid}`;
  }

  /** What is written and not published yet has its name for good. */
  async sync(): Promise<void> {
    await this.#files.syncDirectory(this.#directory);
  }

  async discard(ulid: string): Promise<void> {
    const path = this.unfinishedDirectory(ulid);
    if (!(await this.#exists(path))) return;
    await this.#remover.removeBlock(this.#tenant, path, ulid, { reason: "unfinished" });
  }

  /** From now on queries see it. Call again if it fails. */
  async publish(ulid: string): Promise<void> {
    if (this.has(ulid)) return;
    await this.#rename(ulid);
    await this.#open(ulid);
    await this.#inventory.saveIfDue();
  }

  async #rename(ulid: string): Promise<void> {
    if (await this.#exists(this.unfinishedDirectory(ulid))) {
      await this.#files.rename(this.unfinishedDirectory(ulid), this.directory(ulid));
    }
    await this.sync();
  }

  async #exists(path: string): Promise<boolean> {
    return (await unlessMissing(this.#files.stat(path)))?.isDirectory === true;
  }

  async #open(ulid: string): Promise<void> {
    const opened = await openLocalBlock(this.#files, this.directory(ulid), { staysOpen: true });
    const meta = { ...opened.block.meta, ulid };
    try {
      this.#inventory.add(this.#tenant, meta, `${this.directory(ulid)}/${META_FILE}`);
    } catch (error) {
      await opened.close();
      throw error;
    }
    const others = this.#held.filter((held) => held.ulid !== ulid);
    this.#held = [...others, { ulid, ...opened, readers: 0, isRemoved: false }].sort(
      // One cut may write several blocks in the same millisecond, so names alone do not tell.
      (a, b) => a.block.meta.minTimeMs - b.block.meta.minTimeMs || (a.ulid < b.ulid ? -1 : 1),
    );
  }

  /** One block that cannot be read must not keep the others, and the head, from starting. */
  async #adopt(ulid: string): Promise<void> {
    try {
      await this.#open(ulid);
    } catch (err) {
      const lacksFile = (err as { code?: unknown }).code === "ENOENT";
      if (!(err instanceof CorruptionError || lacksFile)) throw err;
      await this.#setAside(ulid, err, await this.#isUploaded(ulid));
    }
  }

  async #isUploaded(ulid: string): Promise<boolean> {
    const deps = { files: this.#files, logger: this.#logger };
    return (await readShipped(this.#directory, deps)).has(ulid);
  }

  async #setAside(ulid: string, err: unknown, isUploaded: boolean): Promise<void> {
    const directory = this.directory(ulid);
    // An earlier copy may have the parts that this one lacks.
    const movedTo = (await this.#exists(directory + DAMAGED)) ? undefined : directory + DAMAGED;
    this.#logger.error(
      { err, movedTo },
      isUploaded
        ? "a local block is corrupt: queries skip it; it was uploaded, so the bucket has its samples"
        : "a local block is corrupt: queries skip it and it is not uploaded; other replicas have its samples",
    );
    await this.#onDataLoss?.(isUploaded);
    this.#hasDamaged = true;
    await this.#release(this.#held.find((held) => held.ulid === ulid));
    await this.#inventory.forgetLost(this.#tenant, ulid);
    if (movedTo !== undefined) await this.#files.rename(directory, movedTo);
  }

  /** Queries stop finding it, and it closes after its last reader. */
  async #release(held: Held | undefined): Promise<void> {
    if (held === undefined) return;
    this.#held = this.#held.filter((other) => other !== held);
    this.#onRemoval?.(held.block.meta);
    held.isRemoved = true;
    if (held.readers === 0) await held.close();
  }

  /** A block that a read finds corrupt is set aside, unless it is the only copy of its other series. */
  async #read<Answer>(held: Held, read: (block: Block) => Promise<Answer>): Promise<Answer> {
    const { ulid, block } = held;
    held.readers++;
    try {
      return await read(block);
    } catch (err) {
      // A reader may also decode what a peer has sent.
      const file = err instanceof CorruptionError ? String(err.data["file"]) : "";
      if ([this.directory(ulid), CHUNKS_DIRECTORY].some((one) => file.startsWith(`${one}/`))) {
        await this.#changes.run(async () => {
          if (!this.has(ulid)) return;
          const isUploaded = await this.#isUploaded(ulid);
          if (isUploaded || this.#hasReplicas) await this.#setAside(ulid, err, isUploaded);
        });
      }
      throw err;
    } finally {
      held.readers--;
      if (held.isRemoved && held.readers === 0) await held.close();
    }
  }

  overlaps(range: TimeRange, isWanted: (block: Block) => boolean): boolean {
    return this.#held.some(
      ({ block }) => overlaps(inclusive(block.meta), range) && isWanted(block),
    );
  }

  /**
   * Runs `read` on each block that may have samples in [minTimeMs, maxTimeMs], oldest first. Which ones these are is settled before the
   * first await, and none of them goes away meanwhile.
   */
  async read<Answer>(
    range: TimeRange,
    read: (block: Block) => Promise<Answer>,
    isWanted: (block: Block) => boolean = () => true,
  ): Promise<Answer[]> {
    const overlapping = this.#held.filter(
      ({ block }) => overlaps(inclusive(block.meta), range) && isWanted(block),
    );
    const answers = await Promise.allSettled(overlapping.map((held) => this.#read(held, read)));
    return answers.map((answer) => {
      if (answer.status === "rejected") throw answer.reason;
      return answer.value;
    });
  }

  /** As `read`, of one block; undefined if it is not here. */
  async readOne<Answer>(
    ulid: string,
    read: (block: Block) => Promise<Answer>,
  ): Promise<Answer | undefined> {
    const held = this.#held.find((other) => other.ulid === ulid);
    return held && (await this.#read(held, read));
  }

  /** Durable, and applied to queries, when it resolves. False, and nothing changes, if the block would have more than `rangesMax` ranges. */
  addTombstones(
    ulid: string,
    deleted: readonly DeletedRange[],
    rangesMax = Infinity,
  ): Promise<boolean> {
    return this.#changes.run(() => this.#addTombstones(ulid, deleted, rangesMax));
  }

  async #addTombstones(
    ulid: string,
    deleted: readonly DeletedRange[],
    rangesMax: number,
  ): Promise<boolean> {
    const held = this.#held.find((other) => other.ulid === ulid);
    if (held === undefined || deleted.length === 0) return true;
    const before = await readTombstones(this.#files, `${this.directory(ulid)}/${TOMBSTONES_FILE}`);
    let rangeCount = before?.rangeCount ?? 0;
    const selected: SelectedRange[] = [];
    const ids = new Set<string>();
    const { block } = held;
    const whole = inclusive(block.meta);
    for (const one of deleted.filter((range) => overlaps(whole, storedRange(range)))) {
      for (const { refs, range } of await deletedRanges(block, one.matchers, one)) {
        if (refs.length === 0 || !overlaps(whole, range)) continue;
        rangeCount += refs.length;
        if (rangeCount > rangesMax) return false;
        selected.push({ refs, range: within(block.meta, range) });
        ids.add(one.id);
      }
    }
    if (ids.size === 0) return true;
    const bytes = formatTombstones(StoredTombstones.of(selected).with(before));
    // A copy under the temporary name takes the block's place if that is found corrupt.
    for (const directory of [this.unfinishedDirectory(ulid), this.directory(ulid)]) {
      if (!(await this.#exists(directory))) continue;
      await this.#remover.writeTombstones(this.#tenant, directory, bytes, {
        reason: "series-deleted",
        deletions: [...ids],
      });
    }
    await this.#open(ulid);
    await this.#release(held);
    return true;
  }

  drop(ulid: string, why: BlockRemoval): Promise<void> {
    return this.#changes.run(() => this.#drop(ulid, why));
  }

  async #drop(ulid: string, why: BlockRemoval): Promise<void> {
    const held = this.#held.find((other) => other.ulid === ulid);
    if (held === undefined) return;
    // First, or the next start would publish and upload a copy under the temporary name.
    await this.discard(ulid);
    await this.#inventory.forget(this.#tenant, [held.block.meta], "expired");
    await this.#release(held);
    await this.#remover.removeBlock(this.#tenant, this.directory(ulid), ulid, why);
  }

  async close(): Promise<void> {
    await this.#changes.idle;
    const held = this.#held;
    this.#held = [];
    for (const each of held) {
      each.isRemoved = true;
      if (each.readers === 0) await each.close();
    }
  }
}

function within(block: BlockMeta, { minTimeMs, maxTimeMs }: TimeRange): TimeRange {
  return {
    minTimeMs: Math.max(minTimeMs, block.minTimeMs),
    maxTimeMs: Math.min(maxTimeMs, block.maxTimeMs),
  };
}
