/**
 * Moves the downsampled blocks of earlier versions from `TENANT/` to `TENANT/downsampled/` (docs/internals/formats/bucket-layout.md).
 *
 * A block keeps its ULID, so readers see one block whichever copies exist. Every step can be repeated, after a crash or by two
 * compactors at once.
 */
import { createHash } from "node:crypto";
import { CorruptionError } from "../base/errors.ts";
import { type ListedBlock, type ListedFile, listBlockFiles } from "../blocks/block-listing.ts";
import { readListedMeta } from "../blocks/bucket-index-builder.ts";
import {
  blockFile,
  DELETION_MARK_FILE,
  downsampledFolder,
  isBlockFile,
  MARK_FILES,
  META_FILE,
} from "../blocks/layout.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { missing } from "../objstore/errors.ts";
import { objectSource } from "../objstore/object-source.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { formatBlockMeta } from "../tsdb/block/format-block-meta.ts";
import type { Executor } from "./deletion/executor.ts";
import type { Inventory } from "./inventory.ts";
import { resolutionOf } from "./plan/stream.ts";

export interface MigrationStep {
  /** copy: to the new folder. drop: the old copy. */
  readonly kind: "copy" | "drop";
  readonly block: ListedBlock;
}

/** The next step for each block. Old copies stay for queries that have them open, unless copied before `dropBeforeMs`. */
export function planMigration(
  tenant: string,
  { metas, listed }: Inventory,
  dropBeforeMs: number,
): MigrationStep[] {
  return metas.flatMap((meta): MigrationStep[] => {
    const block = listed.get(meta.ulid);
    if (block === undefined || resolutionOf(meta) === 0) return [];
    if (block.folder === tenant) return isOurs(meta) ? [{ kind: "copy", block }] : [];
    const copied = block.files.get(META_FILE);
    if (block.oldCopy === undefined || copied === undefined) return [];
    // The cleaner deletes both copies of a marked block.
    const isDue = copied.modifiedMs <= dropBeforeMs && !block.marks.has(DELETION_MARK_FILE);
    return isDue ? [{ kind: "drop", block }] : [];
  });
}

/** Ours name their source as their only parent. Thanos' inherit the source's parents, and stay where Thanos looks for them. */
function isOurs({ compaction: { parents = [] }, minTimeMs, maxTimeMs }: BlockMeta): boolean {
  const [parent] = parents;
  return parents.length === 1 && parent?.minTimeMs === minTimeMs && parent.maxTimeMs === maxTimeMs;
}

export class Migration {
  readonly #bucket: Bucket;
  readonly #executor: Executor;
  readonly #tenant: string;
  readonly #target: string;
  readonly #signal: AbortSignal;

  constructor(bucket: Bucket, executor: Executor, tenant: string, signal: AbortSignal) {
    this.#executor = executor;
    this.#bucket = bucket;
    this.#tenant = tenant;
    this.#target = downsampledFolder(tenant);
    this.#signal = signal;
  }

  /** Rejects with what the bucket threw, or with a CorruptionError if the copies differ. The old copy then stays. */
  run({ kind, block }: MigrationStep): Promise<void> {
    return kind === "copy" ? this.#copy(block) : this.#drop(block);
  }

  async #copy({ ulid, folder, files }: ListedBlock): Promise<void> {
    for (const [path, file] of files) {
      // Marks follow last, so that one that is removed meanwhile stays gone.
      if (path !== META_FILE && !MARK_FILES.includes(path)) await this.#copyFile(file, ulid, path);
    }
    // Read last: a block that was deleted meanwhile must not come back.
    const meta = await readListedMeta(this.#bucket, this.#tenant, { ulid, folder }, this.#signal);
    if (meta?.thanos === undefined) return;
    const { parents: _, ...compaction } = meta.compaction;
    const thanos = { uploadedAtMs: files.get(META_FILE)?.modifiedMs ?? 0, ...meta.thanos };
    const json = formatBlockMeta({ ...meta, compaction, thanos });
    await this.#bucket.put(blockFile(this.#target, ulid, META_FILE), json, this.#signal);
  }

  async #drop({ ulid, marks }: ListedBlock): Promise<void> {
    const old = await listBlockFiles(this.#bucket, this.#tenant, ulid, this.#signal);
    const copied = await listBlockFiles(this.#bucket, this.#target, ulid, this.#signal);
    if (!copied.has(META_FILE)) return;
    for (const [path, file] of new Map([...marks, ...old])) {
      if (!isBlockFile(path)) continue;
      const copy = copied.get(path);
      if (copy === undefined) await this.#copyFile(file, ulid, path);
      else if (path !== META_FILE && !MARK_FILES.includes(path))
        await this.#compare(file, copy.key);
    }
    const evidence = `each of its files is equal to that in ${this.#target}/${ulid}`;
    await this.#executor.apply(this.#tenant, { kind: "delete-old-copy", ulid, evidence });
  }

  async #copyFile(file: ListedFile, ulid: string, path: string): Promise<void> {
    const key = blockFile(this.#target, ulid, path);
    await this.#bucket.put(key, objectSource(this.#bucket, file.key, file.sizeBytes), this.#signal);
    await this.#compare(file, key);
  }

  async #compare(file: ListedFile, copyKey: string): Promise<void> {
    if ((await this.#digest(file.key)) === (await this.#digest(copyKey))) return;
    const message = `it differs from ${file.key}; if this persists, delete the wrong one of the two`;
    throw new CorruptionError(message, { file: copyKey, offsetBytes: 0 });
  }

  async #digest(key: string): Promise<string> {
    const pieces = await this.#bucket.getStream(key, this.#signal);
    if (pieces === undefined) throw missing(this.#bucket.name, key);
    const hash = createHash("sha256");
    for await (const piece of pieces) hash.update(piece);
    return hash.digest("hex");
  }
}
