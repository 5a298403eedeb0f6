/**
 * The only code that removes or truncates data on an ingester's disk (test/structure/local-removals.ts). Callers say why, with their
 * evidence. This module checks that the files are ours (own-data.ts), leaves all others, and logs what it does.
 */
import { assert } from "../base/assert.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { LogFields, Logger } from "../base/logger.ts";
import { removeOwnFiles, unlessMissing } from "../base/own-files.ts";
import { BLOCK_LAYOUT, META_FILE, TOMBSTONES_FILE } from "./block/block-files.ts";
import {
  blockOrigin,
  HEAD_CHUNKS_DIRECTORY,
  isOwnHeadChunkFile,
  REMOVED_META_FILE,
  readTenantFolder,
  UNFINISHED,
} from "./own-data.ts";

export type BlockRemoval =
  /** The bucket has shown that it has had the block for `shippedForMs`. */
  | {
      readonly reason: "shipped";
      readonly shippedForMs: number;
      readonly maxTimeMs: number;
      readonly expiredBeforeMs: number;
    }
  /** It is incomplete, or an intact WAL does not name it, so the head or another replica still has its samples. */
  | { readonly reason: "unfinished" }
  /** A crash interrupted its removal. */
  | { readonly reason: "half-removed" }
  | {
      readonly reason: "tenant-deleted";
      readonly createdAtMs: number;
      readonly deletedAtMs: number;
    };

export type TenantRemoval =
  | Extract<BlockRemoval, { reason: "tenant-deleted" }>
  /** Its head has no series. Blocks stay. */
  | { readonly reason: "tenant-empty"; readonly when: "start" | "idle" | "failed-push" };

export type SegmentRemoval =
  | { readonly reason: "checkpointed"; readonly checkpointSegment: number }
  /** The process or the machine stopped during a write. */
  | { readonly reason: "torn"; readonly tornBytes: number; readonly problem: string }
  | { readonly reason: "quarantined"; readonly copy: string };

/** Beyond this, foreign paths are no longer reported. */
const REPORTED_MAX = 10_000;

export class DataRemover {
  readonly #files: FileSystem;
  readonly #logger: Logger;
  readonly #reported = new Set<string>();

  constructor({ files, logger }: { readonly files: FileSystem; readonly logger: Logger }) {
    this.#files = files;
    this.#logger = logger;
  }

  /** Says once for each path that it stays. */
  reportKept(paths: readonly string[], user?: string): void {
    for (const path of paths) {
      if (this.#reported.has(path) || this.#reported.size >= REPORTED_MAX) continue;
      this.#reported.add(path);
      this.#logger.warn(
        { user, path },
        "not recognised as this ingester's data: it is not queried, uploaded or removed",
      );
    }
  }

  async removeBlock(user: string, path: string, ulid: string, why: BlockRemoval): Promise<void> {
    const files = this.#files;
    if (why.reason === "shipped") {
      assert(why.shippedForMs > 0 && why.maxTimeMs <= why.expiredBeforeMs, "shipped and expired");
    }
    assert(why.reason !== "unfinished" || path.endsWith(UNFINISHED), "never published");
    const origin = await blockOrigin(files, path, ulid);
    const isOwn =
      origin === "half-removed" ||
      (origin === "own" && why.reason !== "half-removed") ||
      (origin === "missing" && path.endsWith(UNFINISHED));
    if (!isOwn) return this.reportKept([path], user);
    this.#log("removing a local block", { user, path }, why);
    if (origin === "own") {
      // After a crash the rest is no block, but still known to be ours.
      await files.rename(`${path}/${META_FILE}`, `${path}/${REMOVED_META_FILE}`);
      await files.syncDirectory(path);
    }
    const marker = `${path}/${REMOVED_META_FILE}`;
    const left = await removeOwnFiles(files, path, BLOCK_LAYOUT);
    await files.remove(marker);
    await files.removeEmptyDirectory(path);
    this.reportKept(
      left.filter((one) => one !== marker),
      user,
    );
  }

  /** The caller has closed the tenant's files. */
  async removeTenant(user: string, directory: string, why: TenantRemoval): Promise<void> {
    const files = this.#files;
    const isDeleted = why.reason === "tenant-deleted";
    assert(!isDeleted || why.createdAtMs <= why.deletedAtMs, "the deletion covers this data");
    const { blocks, headChunks } = await readTenantFolder(files, directory);
    if (isDeleted || headChunks.length > 0) {
      this.#log("removing a tenant's local data", { user, path: directory }, why);
    }
    if (isDeleted)
      for (const { path, ulid } of blocks) await this.removeBlock(user, path, ulid, why);
    for (const path of headChunks) await files.remove(path);
    await files.removeEmptyDirectory(`${directory}/${HEAD_CHUNKS_DIRECTORY}`);
    const left = await readTenantFolder(files, directory);
    this.reportKept(left.foreign, user);
    if (left.blocks.length > 0 && !isDeleted) return;
    const isShared = left.foreign.length + left.blocks.length > 0;
    for (const path of left.stateFiles) {
      // Thanos and Mimir keep a file of the same name.
      if (!(isShared && path.endsWith("/thanos.shipper.json"))) await files.remove(path);
    }
    await files.removeEmptyDirectory(directory);
  }

  /** For a file that no series of the head refers to. */
  async removeHeadChunks(path: string): Promise<void> {
    // Others were reported when the tenant was opened.
    if (!(await isOwnHeadChunkFile(this.#files, path))) return;
    this.#log("removing a head chunk file", { path }, { reason: "unreferenced" });
    await this.#files.remove(path);
  }

  /** A replay has checked that the folder is our WAL. No checkpoint has the samples of quarantined bytes, so those only leave the log. */
  async removeSegment(path: string, why: SegmentRemoval): Promise<void> {
    const files = this.#files;
    if (path.endsWith(".corrupt") && (await files.stat(path)).sizeBytes > 0) {
      // Segment numbers start again in a new log.
      let number = 1;
      while (await unlessMissing(files.stat(`${path}.${number}`))) number++;
      await files.rename(path, `${path}.${number}`);
      return this.reportQuarantined(`${path}.${number}`);
    }
    this.#log("removing a WAL segment", { path }, why);
    await files.remove(path);
  }

  reportQuarantined(path: string): void {
    this.#logger.warn({ path }, "quarantined WAL records are kept until you delete this file");
  }

  async truncateSegment(path: string, sizeBytes: number, why: SegmentRemoval): Promise<void> {
    const message =
      why.reason === "torn"
        ? "the last WAL record is incomplete; truncating it"
        : "truncating a WAL segment";
    this.#log(message, { path, offsetBytes: sizeBytes }, why);
    const file = await this.#files.open(path, "write");
    try {
      await file.truncate(sizeBytes);
      await file.sync();
    } finally {
      await file.close();
    }
  }

  /** `deletions`: ids of the requests that cover these samples. */
  async writeTombstones(
    user: string,
    path: string,
    tombstones: Uint8Array,
    why: { readonly reason: "series-deleted"; readonly deletions: readonly string[] },
  ): Promise<void> {
    this.#log("deleting series from a local block", { user, path }, why);
    await this.#files.writeFileAtomic(`${path}/${TOMBSTONES_FILE}`, tombstones);
  }

  #log(
    message: string,
    where: LogFields,
    { reason, ...evidence }: { readonly reason: string },
  ): void {
    this.#logger[reason === "torn" ? "warn" : "info"]({ ...where, reason, ...evidence }, message);
  }
}

/** For the writer of a block that nobody has seen yet. Its samples are still in their source. */
export async function discardBlockOutput(files: FileSystem, directory: string): Promise<void> {
  await removeOwnFiles(files, directory, BLOCK_LAYOUT);
  await files.removeEmptyDirectory(directory);
}

/** For a directory that a failed start has created. It stays if anything is in it. */
export async function discardEmptyDirectory(files: FileSystem, path: string): Promise<void> {
  await files.removeEmptyDirectory(path);
}

/** For a marker or a temporary file, named by its writer, that is the only copy of no sample. */
export async function discardFile(files: FileSystem, path: string): Promise<void> {
  await files.remove(path);
}
