/** Keeps the bucket up to date with deletions that Prometheus makes in blocks that are already uploaded. */
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { TOMBSTONES_FILE } from "../tsdb/block/block-files.ts";
import { formatTombstones, parseTombstones } from "../tsdb/block/tombstones.ts";
import { listBlockFiles } from "./block-listing.ts";
import { localTombstones, readTombstones, tombstonesId } from "./bucket-tombstones.ts";
import { blockFile, DELETION_MARK_FILE, META_FILE } from "./layout.ts";

interface Options {
  readonly tenant: string;
  readonly directory: string;
  /** Whether the bucket's block of this ULID has the series of the local one. */
  readonly hasSameLabels: (ulid: string, signal: AbortSignal | undefined) => Promise<boolean>;
}

interface Dependencies {
  readonly files: FileSystem;
  readonly bucket: Bucket;
  readonly logger: Logger;
}

export class TombstoneShipper {
  readonly #options: Options;
  readonly #deps: Dependencies;
  /** By ULID: the version of the local file that has been dealt with. */
  readonly #seen = new Map<string, string>();

  constructor(options: Options, deps: Dependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** `ulids`: the local blocks whose samples are in the bucket. Tries them all, then rejects with the first failure. */
  async ship(ulids: ReadonlySet<string>, signal?: AbortSignal): Promise<void> {
    for (const ulid of this.#seen.keys()) if (!ulids.has(ulid)) this.#seen.delete(ulid);
    const failures: unknown[] = [];
    for (const ulid of ulids) {
      signal?.throwIfAborted();
      const path = `${this.#options.directory}/${ulid}/${TOMBSTONES_FILE}`;
      try {
        const id = tombstonesId(await localTombstones(this.#deps.files, path));
        if (id !== "" && id !== this.#seen.get(ulid)) await this.#upload(ulid, path, signal);
        this.#seen.set(ulid, id);
      } catch (error) {
        if ((error as { code?: unknown }).code !== "ENOENT") failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Tombstones name series by their position in one block's index, so they cannot be applied to another block. */
  warnNotApplied(ulid: string): void {
    this.#deps.logger.warn(
      { user: this.#options.tenant, block: ulid },
      "samples deleted from this local block may remain in the bucket, which has them in other blocks: delete them there with /prometheus/api/v1/admin/tsdb/delete_series",
    );
  }

  async #upload(ulid: string, path: string, signal: AbortSignal | undefined): Promise<void> {
    const { bucket, files, logger } = this.#deps;
    const { tenant } = this.#options;
    const remote = await listBlockFiles(bucket, tenant, ulid, signal);
    if (!remote.has(META_FILE) || remote.has(DELETION_MARK_FILE)) return this.warnNotApplied(ulid);
    const before = (await readTombstones(bucket, tenant, ulid))?.tombstones;
    // The union, so that nothing that was deleted in the bucket comes back.
    const after = formatTombstones(parseTombstones(await files.readFile(path), path).with(before));
    if (before !== undefined && Buffer.compare(formatTombstones(before), after) === 0) return;
    if (!(await this.#options.hasSameLabels(ulid, signal))) {
      return logger.warn(
        { user: tenant, block: ulid },
        "samples deleted from this local block remain in the bucket, where it has other external labels and may belong to another Prometheus: if they should go, delete them with /prometheus/api/v1/admin/tsdb/delete_series",
      );
    }
    await bucket.put(blockFile(tenant, ulid, TOMBSTONES_FILE), after, signal);
    logger.info({ user: tenant, block: ulid }, "uploaded the tombstones of a block");
  }
}
