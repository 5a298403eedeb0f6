/** Copies a bucket's folders in an order that leaves a usable copy whenever it stops, while servers change the source. */
import { type ByteSource, memorySource } from "../../../../base/byte-source.ts";
import { CorruptionError, errorMessage, OpError } from "../../../../base/errors.ts";
import { mapConcurrently } from "../../../../base/map-concurrently.ts";
import type { ListedFile, ListedFiles } from "../../../../blocks/block-listing.ts";
import { isDataFile, META_FILE } from "../../../../blocks/layout.ts";
import type { Bucket } from "../../../../objstore/bucket.ts";
import { objectSource } from "../../../../objstore/object-source.ts";
import { TOMBSTONES_FILE } from "../../../../tsdb/block/block-files.ts";
import { META_MAX_BYTES } from "../../../../tsdb/block/block-meta-json.ts";
import { missingFile } from "../verify.ts";
import { blockOf, type Contents, isComplete, listContents } from "./contents.ts";
import { areEqual, type Buckets, transfer } from "./transfer.ts";

/** With the parts that a backend sends at once, this bounds the memory. */
const BLOCKS_AT_ONCE = 4;
const OBJECTS_AT_ONCE = 8;
export const COPY_PASSES_MAX = 10;
/** Objects that servers overwrite are smaller, and are read in one request so that no two versions are mixed. */
const WHOLE_BYTES_MAX = 64 << 20;

export class Copier {
  readonly counts: Record<"blocks" | "unchanged" | "unfinished" | "objects" | "bytes", number>;
  readonly problems: string[];
  readonly #buckets: Buckets;
  readonly #onBlock: (directory: string) => void;

  /** It adds to the counts and problems of `parent`. */
  constructor(buckets: Buckets, onBlock: (directory: string) => void, parent?: Copier) {
    this.counts = parent?.counts ?? {
      blocks: 0,
      unchanged: 0,
      unfinished: 0,
      objects: 0,
      bytes: 0,
    };
    this.problems = parent?.problems ?? [];
    this.#buckets = buckets;
    this.#onBlock = onBlock;
  }

  /** Returns a copier from another source into the same destination. */
  from(from: Bucket): Copier {
    return new Copier({ from, to: this.#buckets.to }, this.#onBlock, this);
  }

  /**
   * Copies blocks until a listing has no new one, and returns the last two listings. A block is marked or deleted only after its
   * replacement is complete, so the copy has the replacement of all that the earlier listing shows as marked, or lacks.
   * `isShared`: servers use the destination, so its complete blocks are left as they are.
   */
  async blocks(folder: string, isShared: boolean): Promise<readonly [Contents, Contents]> {
    const { from, to } = this.#buckets;
    const copies = (await listContents(to, folder)).blocks;
    const seen = new Set<string>();
    let listing = await listContents(from, folder);
    for (let pass = 1; ; pass++) {
      const fresh = ({ blocks }: Contents) =>
        [...blocks].filter(([directory, files]) => isComplete(files) && !seen.has(directory));
      await mapConcurrently(fresh(listing), BLOCKS_AT_ONCE, async ([directory, files]) => {
        seen.add(directory);
        const copy = copies.get(directory) ?? new Map<string, ListedFile>();
        await this.#block(directory, files, copy, isShared);
      });
      const next = await listContents(from, folder);
      const isSettled = fresh(next).length === 0;
      if (isSettled || pass === COPY_PASSES_MAX) {
        if (!isSettled)
          this.problems.push(
            `${folder} has new blocks after ${pass} passes; run the command again`,
          );
        this.counts.unfinished += [...next.blocks.values()].filter(
          (one) => !isComplete(one),
        ).length;
        return [listing, next];
      }
      listing = next;
    }
  }

  /** Marks, rule groups and whatever else is not a block's content. Call after `blocks`, with its earlier listing. */
  async others({ blocks, others }: Contents, isWanted: (key: string) => boolean): Promise<void> {
    const keys = [...others.keys()].filter((key) => {
      const block = blockOf(key);
      return isWanted(key) && (block === undefined || isComplete(blocks.get(block)));
    });
    // Tombstones may be added to a complete block.
    for (const files of blocks.values()) {
      const tombstones = isComplete(files) ? files.get(TOMBSTONES_FILE) : undefined;
      if (tombstones !== undefined) keys.push(tombstones.key);
    }
    await mapConcurrently(keys, OBJECTS_AT_ONCE, (key) => this.object(key));
  }

  /** Copies it unless the destination has the same bytes. One that is gone is passed over. */
  async object(key: string): Promise<void> {
    const { from } = this.#buckets;
    const sizeBytes = (await from.attributes(key))?.sizeBytes;
    if (sizeBytes === undefined) return;
    if (sizeBytes > WHOLE_BYTES_MAX)
      return await this.#put(key, objectSource(from, key, sizeBytes));
    const bytes = await from.get(key, 2 * WHOLE_BYTES_MAX);
    if (bytes !== undefined) await this.put(key, bytes);
  }

  put(key: string, bytes: Uint8Array): Promise<void> {
    return this.#put(key, memorySource(key, bytes));
  }

  /** What is there may be from a run that stopped before it had read it back, so equal sizes are no proof. */
  async #put(key: string, source: ByteSource): Promise<void> {
    const { to } = this.#buckets;
    const there = await to.attributes(key);
    if (there && (await areEqual(source, objectSource(to, key, there.sizeBytes)))) return;
    await transfer(to, key, source);
    this.counts.objects++;
    this.counts.bytes += source.sizeBytes;
  }

  /** A copy gets its meta.json only when its other files are verified, so their sizes suffice then. */
  async #block(
    directory: string,
    listed: ListedFiles,
    copy: ListedFiles,
    isShared: boolean,
  ): Promise<void> {
    const { from, to } = this.#buckets;
    const metaKey = `${directory}/${META_FILE}`;
    const isGone = async (): Promise<boolean> => (await from.attributes(metaKey)) === undefined;
    const meta = await from.get(metaKey, META_MAX_BYTES);
    if (meta === undefined) return;
    const copiedMeta = copy.has(META_FILE) ? await to.get(metaKey, META_MAX_BYTES) : undefined;
    const isSame = copiedMeta !== undefined && Buffer.compare(meta, copiedMeta) === 0;
    const isInUse = isShared && copiedMeta !== undefined;
    const isCopied = ([path, { sizeBytes }]: readonly [string, ListedFile]): boolean =>
      isInUse ? copy.has(path) : isSame && copy.get(path)?.sizeBytes === sizeBytes;
    if ((isInUse && !isSame) || (isSame && dataOf(listed).every(isCopied))) {
      this.counts.unchanged++;
      return;
    }
    // A listing takes time, so the tenant's may have the meta.json without files that were written before it.
    const files = (await listContents(from, `${directory}/`)).blocks.get(directory);
    if (!isComplete(files)) return;
    // The meta.json of Prometheus names no sizes.
    const [shrunk] =
      dataOf(files).find(
        ([path, one]) => isSame && one.sizeBytes < (copy.get(path)?.sizeBytes ?? 0),
      ) ?? [];
    const damage =
      (await missingFile(from, metaKey, files, false).catch(damageOf)) ??
      (shrunk && `${shrunk} is shorter than its copy`);
    if (damage !== undefined) {
      if (await isGone()) return;
      const isKept = copiedMeta !== undefined;
      const outcome = isKept ? "its earlier copy is kept" : "it is copied as it is";
      this.problems.push(`${directory} is damaged in ${from.name} (${damage}); ${outcome}`);
      if (isKept) return;
    }
    try {
      for (const [, { key, sizeBytes }] of dataOf(files).filter((file) => !isCopied(file)))
        await this.#put(key, objectSource(from, key, sizeBytes));
      if (!isInUse && files.has(TOMBSTONES_FILE))
        await this.object(`${directory}/${TOMBSTONES_FILE}`);
    } catch (error) {
      // The compactor has deleted it, and the next pass finds its replacement.
      if (error instanceof OpError && error.code === "object-missing" && (await isGone())) return;
      throw error;
    }
    await this.put(metaKey, meta);
    this.counts.blocks++;
    this.#onBlock(directory);
  }
}

function dataOf(files: ListedFiles): [string, ListedFile][] {
  return [...files].filter(([path]) => isDataFile(path));
}

function damageOf(error: unknown): string {
  if (error instanceof CorruptionError) return errorMessage(error);
  throw error;
}
