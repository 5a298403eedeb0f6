/**
 * Blocks that clients send (docs/reference/http-api.md). Until meta.json is written, which is last, the
 * folder is a partial block that no query reads.
 *
 *     start ──► uploading ──finish──► validating ──► complete
 *                   ▲                     │
 *                   └─────── start ──── failed
 */
import { type Clock, every } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { openFileSource } from "../../base/file-source.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import { Serial } from "../../base/serial.ts";
import { newUlid } from "../../base/ulid.ts";
import { type ListedBlock, listBlockFiles } from "../../blocks/block-listing.ts";
import { readBucketIndex } from "../../blocks/bucket-index-json.ts";
import { readDeletions } from "../../blocks/deletions/deletions-store.ts";
import { deletionsReaching, pendingDeletionText } from "../../blocks/deletions/pending-writes.ts";
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import {
  blockFile,
  CHUNKS_DIRECTORY,
  isUlid,
  META_FILE,
  UPLOADING_META_FILE,
} from "../../blocks/layout.ts";
import { openRemoteBlock } from "../../blocks/remote-block.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { missing } from "../../objstore/errors.ts";
import type { BlockFile, BlockMeta, BlockStats } from "../../tsdb/block/block-meta.ts";
import { formatBlockMeta } from "../../tsdb/block/format-block-meta.ts";
import { Executor } from "../deletion/executor.ts";
import { readTenantDeletion } from "../deletion/tenant-mark.ts";
import type { CompactionWorkers } from "../jobs/compaction-workers.ts";
import { downloadBlock } from "../jobs/download-block.ts";
import {
  checkExistingBlock,
  checkExistingFile,
  checkUnmarked,
  storedStats,
} from "./existing-block.ts";
import type { UploadMetrics } from "./metrics.ts";
import { copyText, putDataFiles, type Unreadable } from "./readable-series.ts";
import { Scratch, spool } from "./scratch.ts";
import {
  acceptedMeta,
  checkLimits,
  checkRetention,
  filesToUpload,
  invalidUpload,
  quoted,
  sentMeta,
  sizeBytesOf,
} from "./upload-meta.ts";
import {
  HEARTBEAT_PERIOD_MS,
  readState,
  type UploadId,
  type UploadState,
  writeValidation,
} from "./upload-state.ts";

export interface BlockUploadsOptions {
  /** Emptied at the start. */
  readonly directory: string;
  readonly validationsMax: number;
}

export interface BlockUploadsDependencies {
  readonly bucket: Bucket;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly files: FileSystem;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: UploadMetrics;
  /** With a thread for each validation. */
  readonly compactionWorkers: CompactionWorkers;
  /** Makes a tenant's new block known to queries ahead of the periodic updates. */
  readonly announce: (tenant: string) => Promise<void>;
}

export interface UploadedFile {
  readonly path: string;
  /** From Content-Length. */
  readonly sizeBytes: number | undefined;
  /** Not read unless the file is wanted. */
  readonly body: AsyncIterable<Uint8Array>;
}

export interface UploadProgress {
  readonly result: "uploading" | "validating" | "complete" | "failed";
  readonly error?: string;
}

/** Each may hold three parts of an S3 upload in memory. */
const FILES_AT_ONCE_MAX = 16;
const CHECKS_WAITING_MAX = 64;

export class BlockUploads {
  readonly #options: BlockUploadsOptions;
  readonly #deps: BlockUploadsDependencies;
  readonly #scratch: Scratch;
  readonly #executor: Executor;
  readonly #stopped = new AbortController();
  /** By tenant and block. */
  readonly #validations = new Map<string, Promise<void>>();
  #filesUnderWay = 0;
  /** Files that are being written to the bucket. */
  readonly #writes = new Map<Promise<void>, UploadId>();
  /** Of blocks that are stored already. */
  readonly #checks = new Serial();
  #checksWaiting = 0;

  constructor(options: BlockUploadsOptions, deps: BlockUploadsDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#executor = new Executor({ bucket: deps.bucket, clock: deps.clock, logger: deps.logger });
    this.#scratch = new Scratch(options.directory, deps.files, deps.compactionWorkers, deps.random);
  }

  async start(): Promise<void> {
    await this.#scratch.clear();
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new OpError("stopping", "the compactor is shutting down"));
    await Promise.all([...this.#validations.values(), this.#checks.idle]);
  }

  /** What a dry run needs in order to refuse the same blocks. Rejects if the tenant takes none. */
  async conditions(
    tenant: string,
  ): Promise<{ maxBlockSizeBytes: number; deletions: readonly SeriesDeletion[] }> {
    const { bucket, limits } = this.#deps;
    this.#mustBeEnabled(tenant);
    await this.#mustNotBeDeleting(tenant);
    const maxBlockSizeBytes = limits.forTenant(tenant).compactorBlockUploadMaxBlockSizeBytes;
    return { maxBlockSizeBytes, deletions: await readDeletions(bucket, tenant) };
  }

  async begin(id: UploadId, metaJson: Uint8Array): Promise<void> {
    const { bucket, limits, clock } = this.#deps;
    const { tenant, ulid } = id;
    const state = await this.#state(id);
    // Clients take "already exists" for success, so it must not be said of samples that are about to go.
    await this.#mustNotBeDeleting(tenant);
    if (state.kind === "complete") await this.#checkExisting(id, sentMeta(metaJson));
    if (state.kind === "complete" || state.kind === "validating") throw refusalIn(state);
    const meta = acceptedMeta(ulid, metaJson);
    checkLimits(meta, limits.forTenant(tenant), clock.nowMs());
    const json = formatBlockMeta(meta);
    const isResumed =
      state.kind === "uploading" && Buffer.from(json).equals(formatBlockMeta(state.meta));
    // Files and marks of an earlier attempt must not become part of this block.
    if (!isResumed) {
      const hasData = !(await this.#wasComplete(id));
      const evidence = "a client began to upload the block again";
      await this.#executor.apply(tenant, { kind: "clear-upload", ulid, hasData, evidence });
    }
    await bucket.put(blockFile(tenant, ulid, UPLOADING_META_FILE), json);
  }

  async putFile(id: UploadId, { path, sizeBytes: announced, body }: UploadedFile): Promise<void> {
    const sizeBytes = await this.#wantedSize(id, path, announced);
    if (this.#filesUnderWay >= FILES_AT_ONCE_MAX)
      throw busy("block file uploads", FILES_AT_ONCE_MAX);
    this.#filesUnderWay++;
    try {
      // Through the disk, because the bucket reads a part again when it has to retry.
      await this.#scratch.use(sizeBytes, async (folder) => {
        const file = `${folder}/file`;
        const received = await spool(this.#deps.files, file, body, sizeBytes);
        const write = this.#write(id, { path, sizeBytes: received }, file);
        this.#writes.set(write, id);
        await write.finally(() => this.#writes.delete(write));
      });
    } finally {
      this.#filesUnderWay--;
    }
  }

  async finish(id: UploadId): Promise<void> {
    const meta = await this.#uploading(id);
    const limits = this.#deps.limits.forTenant(id.tenant);
    checkLimits(meta, limits, this.#deps.clock.nowMs());
    if (limits.compactorBlockUploadValidationEnabled) await this.#beginValidation(id, meta);
    else await this.#complete(id, meta);
  }

  async progress(id: UploadId): Promise<UploadProgress> {
    const state = await this.#state(id);
    if (state.kind === "absent") throw new OpError("block-upload-not-found", "block doesn't exist");
    if (state.kind === "failed") return { result: "failed", error: state.error };
    // So that a client which reads "complete" from the same process can query the block.
    if (this.#validations.has(`${id.tenant}/${id.ulid}`)) return { result: "validating" };
    if (state.kind !== "interrupted") return { result: state.kind };
    // mimirtool only polls from here on, so the poll resumes the validation.
    if (this.#validations.size < this.#options.validationsMax) {
      await this.#beginValidation(id, state.meta);
    }
    return { result: "validating" };
  }

  /** Of a complete block, as its validation counted them. */
  async stats(id: UploadId): Promise<BlockStats> {
    return await storedStats(this.#deps.bucket, id);
  }

  async #state(id: UploadId): Promise<UploadState> {
    const { bucket, clock } = this.#deps;
    if (!isUlid(id.ulid)) throw invalidUpload(`invalid block ID ${quoted(id.ulid)}`);
    this.#mustBeEnabled(id.tenant);
    return await readState(bucket, id, clock.nowMs());
  }

  #mustBeEnabled(tenant: string): void {
    if (this.#deps.limits.forTenant(tenant).compactorBlockUploadEnabled) return;
    throw invalidUpload("block upload is disabled; configure -compactor.block-upload-enabled");
  }

  async #uploading(id: UploadId): Promise<BlockMeta> {
    const state = await this.#state(id);
    if (state.kind === "uploading" || state.kind === "interrupted") return state.meta;
    throw refusalIn(state);
  }

  /** Throws unless the upload wants this file. Its size is all that tells it from a file of another block with this ID. */
  async #wantedSize(id: UploadId, path: string, sizeBytes: number | undefined): Promise<number> {
    const state = await this.#state(id);
    // No block has an empty file.
    if (state.kind === "complete" && sizeBytes !== 0) {
      const storedBytes = await checkExistingFile(this.#deps.bucket, id, path, sizeBytes);
      // A body without Content-Length has to be read first.
      if (sizeBytes === undefined) return storedBytes;
    }
    if (state.kind !== "uploading" && state.kind !== "interrupted") throw refusalIn(state);
    const wanted = filesToUpload(state.meta).find((file) => file.path === path);
    if (wanted === undefined) {
      throw invalidUpload(
        `unexpected file: path must be an index or chunk file that meta.json lists, not ${quoted(path)}`,
      );
    }
    if (sizeBytes === undefined || sizeBytes === wanted.sizeBytes) return wanted.sizeBytes;
    throw invalidUpload(
      `file size doesn't match meta.json, by which ${path} has ${wanted.sizeBytes} bytes`,
    );
  }

  async #write(id: UploadId, { path, sizeBytes }: BlockFile, file: string): Promise<void> {
    const { bucket, files } = this.#deps;
    // Another client may have finished the upload meanwhile, or started it again.
    await this.#wantedSize(id, path, sizeBytes);
    const source = await openFileSource(files, file);
    try {
      await bucket.put(blockFile(id.tenant, id.ulid, path), source, this.#stopped.signal);
    } finally {
      await source.close();
    }
  }

  async #checkExisting(id: UploadId, sent: BlockMeta): Promise<void> {
    const { bucket, limits, clock } = this.#deps;
    checkRetention(sent, limits.forTenant(id.tenant), clock.nowMs());
    if (this.#checksWaiting >= CHECKS_WAITING_MAX)
      throw busy("checks of existing blocks", CHECKS_WAITING_MAX);
    this.#checksWaiting++;
    try {
      await checkExistingBlock(bucket, id, sent, (block, meta) =>
        this.#checks.run(() => this.#findCorruption(id.tenant, block, meta)),
      );
    } finally {
      this.#checksWaiting--;
    }
    await this.#mustNotBeInDeletedRange(id, sent);
  }

  async #findCorruption(
    tenant: string,
    block: ListedBlock,
    meta: BlockMeta,
  ): Promise<string | undefined> {
    const { bucket, files, compactionWorkers } = this.#deps;
    const { signal } = this.#stopped;
    const sizeBytes = block.files.values().reduce((sum, file) => sum + file.sizeBytes, 0);
    return await this.#scratch.use(sizeBytes, async (directory) => {
      await downloadBlock(bucket, files, { tenant, meta, directory }, signal);
      const task = { verify: directory, decodesChunks: false, isStored: true };
      const answer = await compactionWorkers.run(task, signal);
      if (answer.ok) return undefined;
      const message = answer.message.replaceAll(directory, meta.ulid);
      if (answer.code === "corruption") return `is corrupt (${message})`;
      throw invalidUpload(`the stored block could not be checked: ${message}`);
    });
  }

  /** The files of a block that lost its meta.json may be the only copy, so an upload overwrites them one by one. */
  async #wasComplete({ tenant, ulid }: UploadId): Promise<boolean> {
    const { bucket } = this.#deps;
    if ((await listBlockFiles(bucket, tenant, ulid)).size === 0) return false;
    const index = await readBucketIndex(bucket, tenant);
    return [...(index?.blocks ?? []), ...(index?.damagedBlocks ?? [])].some(
      (block) => block.ulid === ulid,
    );
  }

  async #mustNotBeDeleting(tenant: string): Promise<void> {
    if ((await readTenantDeletion(this.#deps.bucket, tenant)) === undefined) return;
    throw invalidUpload("the tenant is being deleted, and the block would be deleted with it");
  }

  async #mustNotBeInDeletedRange({ tenant, ulid }: UploadId, meta: BlockMeta): Promise<void> {
    const { bucket } = this.#deps;
    const reaching = await deletionsReaching(
      meta,
      await readDeletions(bucket, tenant),
      async () => ({
        block: await openRemoteBlock(bucket, tenant, ulid, { meta }),
      }),
    );
    // The newest one ends last.
    const last = reaching.at(-1);
    if (last !== undefined) throw invalidUpload(pendingDeletionText(last));
  }

  /** Resolves when the bucket says "validating". */
  async #beginValidation(id: UploadId, meta: BlockMeta): Promise<void> {
    const { bucket, clock, metrics } = this.#deps;
    const { validationsMax } = this.#options;
    const key = `${id.tenant}/${id.ulid}`;
    this.#stopped.signal.throwIfAborted();
    if (this.#validations.has(key)) return;
    if (this.#validations.size >= validationsMax)
      throw busy("block upload validations", validationsMax);
    const noted = writeValidation(bucket, id, clock.nowMs());
    const done = noted
      .then(() => this.#validate(id, meta))
      .catch((err: unknown) =>
        this.#log("warn", id, "failed to store the state of a block upload", err),
      )
      .finally(() => {
        this.#validations.delete(key);
        metrics.validations.dec();
      });
    this.#validations.set(key, done);
    metrics.validations.inc();
    await noted;
  }

  async #validate(id: UploadId, meta: BlockMeta): Promise<void> {
    const { bucket, clock } = this.#deps;
    try {
      await this.#complete(id, await this.#withHeartbeat(id, () => this.#verify(id, meta)));
    } catch (error) {
      // Time 0 reads as interrupted, so the next poll goes on elsewhere.
      if (this.#stopped.signal.aborted) return await writeValidation(bucket, id, 0);
      this.#log("warn", id, "an uploaded block failed validation", error);
      await writeValidation(bucket, id, clock.nowMs(), errorMessage(error));
    }
  }

  async #withHeartbeat(id: UploadId, work: () => Promise<BlockMeta>): Promise<BlockMeta> {
    const { bucket, clock } = this.#deps;
    let beat: Promise<void> | undefined;
    const timer = every(clock, HEARTBEAT_PERIOD_MS, () => {
      beat = writeValidation(bucket, id, clock.nowMs()).catch(() => undefined);
      return beat;
    });
    try {
      return await work();
    } finally {
      timer.cancel();
      // Or it could overwrite the outcome.
      await beat;
    }
  }

  async #verify(id: UploadId, meta: BlockMeta): Promise<BlockMeta> {
    const { bucket, files, limits, compactionWorkers } = this.#deps;
    const { signal } = this.#stopped;
    await this.#mustHaveFiles(id, meta);
    return await this.#scratch.use(sizeBytesOf(meta), async (folder) => {
      await files.makeDirectory(`${folder}/${CHUNKS_DIRECTORY}`);
      await files.writeFileAtomic(`${folder}/${META_FILE}`, formatBlockMeta(meta));
      for (const { path, sizeBytes } of filesToUpload(meta)) {
        const key = blockFile(id.tenant, id.ulid, path);
        const body = await bucket.getStream(key, signal);
        if (body === undefined) throw missing(bucket.name, key);
        await spool(files, `${folder}/${path}`, body, sizeBytes);
      }
      const decodesChunks = limits.forTenant(id.tenant).compactorBlockUploadVerifyChunks;
      const answer = await compactionWorkers.run({ verify: folder, decodesChunks }, signal);
      if (!answer.ok) {
        // Even if most series are stored, the upload fails: after "complete" a client may delete its copy.
        const message = answer.message.includes(", in series ")
          ? await this.#storeReadable(id.tenant, meta, folder, answer.message)
          : answer.message;
        throw invalidUpload(`error validating block: ${message.replaceAll(folder, id.ulid)}`);
      }
      const verified = answer.blocks[0] as BlockMeta;
      checkLimits(verified, limits.forTenant(id.tenant), this.#deps.clock.nowMs());
      return verified;
    });
  }

  /** Under a new ID, so that a repeated upload is not told "already exists". Resolves with what the client must know. */
  async #storeReadable(
    tenant: string,
    sent: BlockMeta,
    folder: string,
    failure: string,
  ): Promise<string> {
    const { clock, random, limits, compactionWorkers } = this.#deps;
    const { signal } = this.#stopped;
    const ulid = newUlid(clock.nowMs(), random);
    return await this.#scratch.use(sizeBytesOf(sent), async (directory) => {
      const task = { verify: folder, decodesChunks: true, copyTo: { directory, ulid } };
      const answer = await compactionWorkers.run(task, signal);
      if (!answer.ok) {
        return `${failure}; no series is stored: ${answer.message.replaceAll(directory, folder)}`;
      }
      const meta = answer.blocks[0] as BlockMeta;
      if (meta.stats.numSeries === 0) return `no series can be read: ${failure}`;
      checkLimits(meta, limits.forTenant(tenant), clock.nowMs());
      await putDataFiles(this.#deps, { tenant, meta, directory }, signal);
      await this.#complete({ tenant, ulid }, meta);
      return copyText(meta, answer.unreadable as Unreadable);
    });
  }

  async #mustHaveFiles({ tenant, ulid }: UploadId, meta: BlockMeta): Promise<void> {
    // A write that is still in flight would change the block after it was checked.
    for (const [write, of] of [...this.#writes]) {
      if (of.tenant === tenant && of.ulid === ulid) await write.catch(() => undefined);
    }
    const stored = await listBlockFiles(this.#deps.bucket, tenant, ulid);
    for (const { path, sizeBytes } of filesToUpload(meta)) {
      if (stored.get(path)?.sizeBytes !== sizeBytes)
        throw invalidUpload(`${path} was not uploaded`);
    }
  }

  async #complete(id: UploadId, meta: BlockMeta): Promise<void> {
    const { bucket, metrics } = this.#deps;
    const { tenant: user, ulid } = id;
    await this.#mustHaveFiles(id, meta);
    await this.#mustNotBeDeleting(user);
    await this.#mustNotBeInDeletedRange(id, meta);
    await checkUnmarked(bucket, id);
    await bucket.put(blockFile(user, ulid, META_FILE), formatBlockMeta(meta));
    metrics.blocks.inc({ user });
    metrics.bytes.inc({ user }, sizeBytesOf(meta));
    metrics.files.inc({ user }, meta.thanos?.files.length);
    this.#log("info", id, "an uploaded block is complete");
    // What stays does no harm, and goes with the block.
    const end = { kind: "end-upload", ulid, evidence: "it has its meta.json" } as const;
    await this.#executor.apply(user, end).catch(() => undefined);
    await this.#deps.announce(user).catch((error: unknown) => {
      this.#log(
        "warn",
        id,
        "an uploaded block becomes visible with the next bucket index update",
        error,
      );
    });
  }

  #log(level: "info" | "warn", { tenant, ulid }: UploadId, message: string, error?: unknown): void {
    const fields = {
      user: tenant,
      block: ulid,
      ...(error !== undefined && { err: errorMessage(error) }),
    };
    this.#deps.logger[level](fields, message);
  }
}

function refusalIn(state: UploadState): OpError {
  if (state.kind === "complete") return new OpError("block-exists", "block already exists");
  if (state.kind === "absent")
    return new OpError("block-upload-not-found", "block upload not started");
  if (state.kind === "failed") return invalidUpload(`block validation failed: ${state.error}`);
  return invalidUpload("block validation in progress");
}

function busy(what: string, limit: number): OpError {
  return new OpError("block-upload-busy", `too many ${what} in progress, limit is ${limit}`);
}
