/**
 * The only code that marks or deletes in the bucket (test/structure/bucket-deletes.ts). It decides nothing: it checks that the mark
 * which an action was planned from is still there, touches only objects of our layout, and logs what it did and why.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { filesId, foldersWithBlock, listBlockFiles } from "../../blocks/block-listing.ts";
import { readBucketTimeMs } from "../../blocks/bucket-time.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import { encodeDeletionMark, readDeletionMark } from "../../blocks/deletion-mark.ts";
import { changeDeletions, finishDeletions } from "../../blocks/deletions/deletions-store.ts";
import {
  blockFile,
  blockFolders,
  DELETION_MARK_FILE,
  isBlockFile,
  isMarkerCopy,
  isTenantFile,
  MARK_FILES,
  META_FILE,
  markerCopy,
  markersDirectory,
  NO_COMPACT_MARK_FILE,
  NO_DOWNSAMPLE_MARK_FILE,
  tenantDeletionMark,
  UPLOADING_META_FILE,
  usageFile,
  VALIDATION_FILE,
} from "../../blocks/layout.ts";
import { encodeNoCompactMark, encodeNoDownsampleMark } from "../../blocks/marks.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { CompactorMetrics } from "../metrics.ts";
import type { Action, DeleteAction, TenantAction } from "./actions.ts";
import { CLOSED_BYTES_MAX } from "./disk-record-expiry.ts";
import { redated } from "./misdated.ts";
import { encodeTenantDeletion, readTenantDeletion, type TenantDeletion } from "./tenant-mark.ts";

export interface ExecutorDependencies {
  readonly bucket: Bucket;
  readonly clock: Pick<Clock, "nowMs">;
  readonly logger: Logger;
  readonly deletedTenants?: Pick<DeletedTenants, "erase">;
  readonly metrics?: Pick<
    CompactorMetrics,
    "markedForDeletion" | "blocksRestored" | "blocksCleaned"
  >;
}

export class Executor {
  readonly #deps: ExecutorDependencies;

  constructor(deps: ExecutorDependencies) {
    this.#deps = deps;
  }

  /** False: the bucket has changed since the plan, and nothing was done. Rejects with what the bucket threw; any action can be repeated. */
  async apply(tenant: string, action: Action, signal?: AbortSignal): Promise<boolean> {
    signal?.throwIfAborted();
    const { bucket, clock, logger, metrics } = this.#deps;
    const nowMs = clock.nowMs();
    if (action.kind === "finish-deletions") {
      await finishDeletions(bucket, tenant, action.deletions, action.endedAtMs);
      for (const { id, selectors } of action.deletions) {
        logger.info({ user: tenant, deletion: id, selectors }, "series permanently deleted");
      }
      return true;
    }
    if (action.kind === "redate-deletions") {
      // The plan's time is extrapolated from a reading that may be a minute old.
      const bucketNowMs = await readBucketTimeMs(bucket, signal);
      const ids = action.deletions
        .filter((one) => redated(one, bucketNowMs) !== one)
        .map(({ id }) => id);
      if (ids.length === 0) return false;
      await changeDeletions(bucket, tenant, (all) =>
        all.map((one) => (ids.includes(one.id) ? redated(one, bucketNowMs) : one)),
      );
      logger.warn({ user: tenant, deletions: ids }, "series deletions are dated in the future");
      return true;
    }
    if (action.kind === "expire-usage") {
      // A write after this check is repeated by its member.
      const found = await bucket.attributes(usageFile(tenant), signal);
      if (found === undefined || found.modifiedMs >= action.beforeMs) return false;
      await bucket.delete(usageFile(tenant));
      logger.info({ user: tenant, reason: "no-data" }, "expired record of metric usage deleted");
      return true;
    }
    if (action.kind === "expire-metering") {
      await bucket.delete(action.key);
      logger.info({ key: action.key }, "expired record of usage deleted");
      return true;
    }
    if (action.kind === "expire-disk-record") {
      const { key, modifiedMs } = action;
      const found = await bucket.attributes(key, signal);
      // A listing may give milliseconds where the attributes have whole seconds.
      const isSame = found !== undefined && Math.abs(found.modifiedMs - modifiedMs) < 1000;
      if (!isSame || found.sizeBytes > CLOSED_BYTES_MAX) return false;
      await bucket.delete(key);
      logger.info({ key }, "expired record of a closed disk deleted");
      return true;
    }
    if (!("ulid" in action)) return await this.#onTenant(tenant, action, signal);
    const { ulid, evidence } = action;
    const log = (reason: string, message: string): true => {
      logger.info({ user: tenant, block: ulid, reason, evidence }, message);
      return true;
    };
    switch (action.kind) {
      case "mark": {
        const { cause, countsAs } = action;
        const mark = encodeDeletionMark(ulid, { timeMs: nowMs, details: evidence, cause });
        if (!(await this.#writeMark(tenant, ulid, DELETION_MARK_FILE, mark))) return false;
        if (countsAs !== undefined) metrics?.markedForDeletion.inc({ reason: countsAs });
        return log(cause.reason, "block marked for deletion");
      }
      case "unmark":
        await this.#removeMark(tenant, ulid, DELETION_MARK_FILE);
        // A cleanup may have copied it from `markers/` between the two deletes.
        for (const folder of blockFolders(tenant))
          await bucket.delete(blockFile(folder, ulid, DELETION_MARK_FILE));
        metrics?.blocksRestored.inc();
        return log(action.reason, "block restored");
      case "delete":
        if (!(await this.#isStillMarked(action))) return false;
        // Only the mark in the folder keeps an interrupted deletion listed to its end.
        if (!action.listed.files.has(DELETION_MARK_FILE)) {
          const key = blockFile(action.listed.folder, ulid, DELETION_MARK_FILE);
          await bucket.put(key, encodeDeletionMark(ulid, action.mark));
        }
        await this.#deleteBlock(tenant, ulid);
        return log(action.mark.cause.reason, "block deleted");
      case "copy-mark":
        return (
          (await this.#copyMark(action)) &&
          log(action.mark.cause.reason, "block marked for deletion")
        );
      case "remove-stray-mark":
        if ((await this.#foldersWithFiles(tenant, ulid)).length > 0) return false;
        for (const folder of blockFolders(tenant)) {
          await bucket.delete(markerCopy(folder, ulid, DELETION_MARK_FILE));
        }
        return log("block-gone", "deletion mark removed");
      case "no-compact": {
        const { reason, sizes } = action;
        const mark = encodeNoCompactMark(ulid, { nowMs, reason, details: evidence, sizes });
        const isMarked = await this.#writeMark(tenant, ulid, NO_COMPACT_MARK_FILE, mark);
        return isMarked && log(action.reason, "block marked no-compact");
      }
      case "no-downsample": {
        const mark = encodeNoDownsampleMark(ulid, { nowMs, details: evidence });
        const isMarked = await this.#writeMark(tenant, ulid, NO_DOWNSAMPLE_MARK_FILE, mark);
        return isMarked && log("manual", "block marked no-downsample");
      }
      case "allow-compaction":
        await this.#removeMark(tenant, ulid, NO_COMPACT_MARK_FILE);
        return log("request", "no-compact mark removed");
      case "allow-downsampling":
        await this.#removeMark(tenant, ulid, NO_DOWNSAMPLE_MARK_FILE);
        return log("request", "no-downsample mark removed");
      case "delete-old-copy":
        await this.#deleteCopy(tenant, ulid);
        return log("migrated", "old copy of a block deleted");
      case "clear-upload": {
        const files = await listBlockFiles(bucket, tenant, ulid);
        if (files.has(META_FILE)) return false;
        if (action.hasData) await this.#deleteCopy(tenant, ulid);
        else {
          await bucket.delete(blockFile(tenant, ulid, VALIDATION_FILE));
          for (const file of MARK_FILES) await this.#removeMark(tenant, ulid, file);
        }
        return files.size === 0 || log("upload-restarted", "earlier attempt of an upload deleted");
      }
      case "end-upload":
        for (const name of [UPLOADING_META_FILE, VALIDATION_FILE]) {
          await bucket.delete(blockFile(tenant, ulid, name));
        }
        return true;
    }
  }

  async #onTenant(tenant: string, action: TenantAction, signal?: AbortSignal): Promise<boolean> {
    const { bucket, clock, logger } = this.#deps;
    const { requestedAtMs, evidence } = action;
    const key = tenantDeletionMark(tenant);
    const about = { user: tenant, reason: "tenant-deleted", evidence };
    // The ID may be in use again by now.
    const isMarked = async (): Promise<boolean> => {
      const mark = await readTenantDeletion(bucket, tenant, signal);
      return typeof mark === "object" && mark.requestedAtMs === requestedAtMs;
    };
    const hasNotBegun = (mark: TenantDeletion): boolean => mark.finishedAtMs === undefined;
    // Of a purge and a restore, the one that changes the mark first goes ahead.
    const changeMark = async (next: TenantDeletion, isExpected = hasNotBegun): Promise<boolean> => {
      const etag = (await bucket.attributes(key, signal))?.etag;
      const mark = await readTenantDeletion(bucket, tenant, signal);
      if (etag === undefined || typeof mark !== "object") return false;
      if (mark.requestedAtMs !== requestedAtMs) return false;
      if (!isExpected(mark)) return false;
      return await bucket.putIf(key, encodeTenantDeletion(next), etag);
    };
    const noteProgress = (isPurging: boolean): Promise<boolean> =>
      changeMark({ requestedAtMs, finishedAtMs: clock.nowMs(), isPurging }, () => true);
    switch (action.kind) {
      case "mark-tenant":
        await bucket.put(key, encodeTenantDeletion({ requestedAtMs }));
        logger.warn(about, "tenant marked for deletion");
        return true;
      case "renew-tenant-mark": {
        const isUnchanged = (mark: TenantDeletion): boolean =>
          mark.finishedAtMs === action.finishedAtMs && mark.isPurging !== true;
        if (!(await changeMark({ requestedAtMs }, isUnchanged))) return false;
        logger.warn(about, "tenant marked for deletion");
        return true;
      }
      case "unmark-tenant": {
        // There is no conditional delete. Another time cancels a planned purge; a later one would be a new deletion.
        const isCorrupt = (await readTenantDeletion(bucket, tenant, signal)) === "unreadable";
        if (!isCorrupt && !(await changeMark({ requestedAtMs: requestedAtMs - 1000 })))
          return false;
        await bucket.delete(key);
        logger.info(about, "tenant restored");
        return true;
      }
      case "purge-tenant":
        // From here on the tenant cannot be restored.
        if (!(await noteProgress(action.blocks.length > 0))) return false;
        await this.#deps.deletedTenants?.erase(tenant, requestedAtMs, clock.nowMs());
        // The index goes first: queries do not look for blocks that are about to go.
        await this.#deleteTenantFiles(tenant);
        // A block cannot be listed until these are gone.
        for (const link of action.brokenLinks) {
          if (!(await isMarked())) return false;
          await bucket.delete(link);
          logger.info({ ...about, link }, "broken link to a block deleted");
        }
        for (const ulid of action.blocks) {
          if (!(await isMarked())) return false;
          await this.#deleteBlock(tenant, ulid);
          logger.info({ ...about, block: ulid }, "block deleted");
        }
        if (action.blocks.length > 0) await noteProgress(false);
        return true;
      case "release-tenant":
        if (!(await isMarked())) return false;
        await this.#deleteTenantFiles(tenant);
        for (const folder of blockFolders(tenant)) {
          await this.#deleteAll(markersDirectory(folder), isMarkerCopy);
        }
        await bucket.delete(key);
        logger.info(about, "tenant deletion finished");
        return true;
    }
  }

  /** It must not undo a restore that comes between the check and the write. */
  async #copyMark(action: Pick<DeleteAction, "listed" | "mark">): Promise<boolean> {
    const { bucket } = this.#deps;
    const { folder, ulid, marks } = action.listed;
    const key = blockFile(folder, ulid, DELETION_MARK_FILE);
    const bytes = encodeDeletionMark(ulid, action.mark);
    const etag = (await bucket.attributes(key))?.etag;
    if (!(await this.#isStillMarked(action))) return false;
    if (etag !== undefined) return await bucket.putIf(key, bytes, etag);
    await bucket.put(key, bytes);
    const copy = marks.get(DELETION_MARK_FILE)?.key ?? key;
    if (copy !== key && (await bucket.attributes(copy)) !== undefined) return true;
    await bucket.delete(key);
    return false;
  }

  async #isStillMarked({ listed, mark }: Pick<DeleteAction, "listed" | "mark">): Promise<boolean> {
    const { bucket } = this.#deps;
    const now = await readDeletionMark(bucket, listed);
    if (typeof now !== "object" || now.timeMs !== mark.timeMs || now.details !== mark.details) {
      return false;
    }
    if (mark.cause.reason !== "abandoned-upload") return true;
    const files = await listBlockFiles(bucket, listed.folder, listed.ulid);
    return filesId(files) === filesId(listed.files);
  }

  /** The copy in `markers/` first: whoever lists marks must not miss one that the block has. False: there is no such block. */
  async #writeMark(tenant: string, ulid: string, file: string, mark: Uint8Array): Promise<boolean> {
    const { bucket } = this.#deps;
    const complete = await foldersWithBlock(bucket, tenant, ulid);
    const folders = complete.length > 0 ? complete : await this.#foldersWithFiles(tenant, ulid);
    for (const folder of folders) {
      await bucket.put(markerCopy(folder, ulid, file), mark);
      await bucket.put(blockFile(folder, ulid, file), mark);
    }
    return folders.length > 0;
  }

  async #removeMark(tenant: string, ulid: string, file: string): Promise<void> {
    for (const folder of blockFolders(tenant)) {
      await this.#deps.bucket.delete(blockFile(folder, ulid, file));
      await this.#deps.bucket.delete(markerCopy(folder, ulid, file));
    }
  }

  async #foldersWithFiles(tenant: string, ulid: string): Promise<string[]> {
    const found: string[] = [];
    for (const folder of blockFolders(tenant)) {
      const files = await listBlockFiles(this.#deps.bucket, folder, ulid);
      if (files.keys().some(isBlockFile)) found.push(folder);
    }
    return found;
  }

  /** First meta.json in both folders: a copy that outlived the other one's mark would count as a live block. */
  async #deleteBlock(tenant: string, ulid: string): Promise<void> {
    const folders = await this.#foldersWithFiles(tenant, ulid);
    for (const folder of folders.slice(1)) {
      await this.#deps.bucket.delete(blockFile(folder, ulid, META_FILE));
    }
    for (const folder of folders) await this.#deleteCopy(folder, ulid);
    this.#deps.metrics?.blocksCleaned.inc();
  }

  /** First meta.json, so that nobody takes the rest for a block, and last the marks, so that an interrupted deletion goes on. */
  async #deleteCopy(folder: string, ulid: string): Promise<void> {
    const { bucket } = this.#deps;
    await bucket.delete(blockFile(folder, ulid, META_FILE));
    for (const [path, { key }] of await listBlockFiles(bucket, folder, ulid)) {
      if (isBlockFile(path) && path !== DELETION_MARK_FILE) await bucket.delete(key);
    }
    for (const file of MARK_FILES) await bucket.delete(markerCopy(folder, ulid, file));
    await bucket.delete(blockFile(folder, ulid, DELETION_MARK_FILE));
  }

  async #deleteTenantFiles(tenant: string): Promise<void> {
    await this.#deleteAll(`${tenant}/`, isTenantFile);
    await this.#deps.bucket.delete(usageFile(tenant));
  }

  async #deleteAll(prefix: string, isOurs: (name: string) => boolean): Promise<void> {
    const options = { delimiter: "/", withBrokenLinks: true } as const;
    for await (const { key } of this.#deps.bucket.list(prefix, options)) {
      if (isOurs(key.slice(prefix.length))) await this.#deps.bucket.delete(key);
    }
  }
}
