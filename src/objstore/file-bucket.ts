/**
 * A directory as a bucket: an object is a file, whose path is its key. Several processes may use one directory at the same time.
 *
 * An object is written under a temporary name beside its place, synced and renamed, so that it is there as a whole or not at all, and
 * stays after a power cut. What begins with `~muninn.` is ours and no object. Conditional writes take turns by a lock of the directory;
 * they are safe against each other, not against a `put` of the same key at the same moment.
 *
 * Whatever is reached through a dangling or looping symbolic link is unavailable, never absent: its volume may come back.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { type ByteSource, memorySource } from "../base/byte-source.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { FileHandle, FileStat, FileSystem } from "../base/file-system.ts";
import type { MountWatch } from "../base/mount-watch.ts";
import type { Random } from "../base/random.ts";
import { compareText } from "../base/text-order.ts";
import type { Bucket, ListedObject, ListOptions, ObjectAttributes } from "./bucket.ts";
import { missing, tooLarge, tooShort, unavailable } from "./errors.ts";
import { bucketError, codeOf, isMissing } from "./file-errors.ts";
import { checkKey } from "./keys.ts";
import { OpenFiles } from "./open-files.ts";

export interface FileBucketDeps {
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
  readonly mount?: MountWatch;
  /** For so long, range reads may share a file that another process has replaced or deleted. Absent: 0. */
  readonly keptOpenMs?: number;
  /** Rejects with "data-dir-locked" while another process (or this one) has the lock of that directory. */
  readonly lockDirectory: (path: string) => Promise<{ release(): Promise<void> }>;
}

const OURS = "~muninn.";
const LOCK_DIRECTORY = `${OURS}lock`;
const TEMPORARY = /^~muninn\.[0-9a-f]{2,16}$/;
/** Followed by the name of the link that this folder is about to replace. */
const DETACHED = `${OURS}detached.`;
const BLOCK_FOLDER = /^[0-9A-Z]{26}$/;
const BLOCK_PATH = /^.*\/[0-9A-Z]{26}\//;
const LOCK_RETRY_MS = 5;
const LOCK_WAIT_MAX_MS = 30_000;

const PIECE_BYTES = 1 << 20;
/** Up to this size the etag is a hash of the content; above it, where nobody writes conditionally, size and time. */
const HASHED_MAX_BYTES = 4 << 20;
/** Temporary files this old were left by a process that died. */
const ABANDONED_MS = 24 * 3_600_000;

export class FileBucket implements Bucket {
  readonly name: string;
  readonly #directory: string;
  readonly #deps: FileBucketDeps;
  readonly #open: OpenFiles;
  /** Parts in the key of a tenant's folder. */
  readonly #tenantDepth: number;
  /** The last conditional write of this process: the next one waits for it. */
  #turn: Promise<unknown> = Promise.resolve();

  /** `tenantsFolder`: the key of the folder that holds the tenants. */
  constructor(directory: string, deps: FileBucketDeps, tenantsFolder = "") {
    this.#tenantDepth = tenantsFolder.split("/").filter(Boolean).length + 1;
    this.name = `directory ${directory}`;
    this.#directory = directory;
    this.#deps = deps;
    this.#open = new OpenFiles(deps.files, deps.clock, deps.keptOpenMs ?? 0);
  }

  async close(): Promise<void> {
    await this.#open.forget("");
  }

  async get(
    key: string,
    sizeMaxBytes: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    return await this.#reading(key, signal, async (path) => {
      const { sizeBytes } = await this.#statFile(path);
      if (sizeBytes > sizeMaxBytes) throw tooLarge(this.name, key, sizeBytes, sizeMaxBytes);
      const { buffer, byteOffset, length } = await this.#deps.files.readFile(path);
      // Not a Buffer, whose `slice` would not copy.
      return new Uint8Array(buffer, byteOffset, length);
    });
  }

  async getRange(
    key: string,
    offsetBytes: number,
    lengthBytes: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    return await this.#reading(key, signal, async (path) => {
      // It is returned only if every byte was read, so it need not be zeroed.
      const bytes = new Uint8Array(Buffer.allocUnsafeSlow(lengthBytes).buffer);
      if ((await this.#open.read(path, bytes, offsetBytes)) === lengthBytes) return bytes;
      const { sizeBytes } = await this.#statFile(path);
      throw tooShort(path, offsetBytes, lengthBytes, sizeBytes);
    });
  }

  async getStream(
    key: string,
    signal?: AbortSignal,
  ): Promise<AsyncIterable<Uint8Array> | undefined> {
    const found = await this.#reading(key, signal, (path) => this.#statFile(path));
    return found === undefined ? undefined : this.#pieces(key, signal);
  }

  async *#pieces(key: string, signal: AbortSignal | undefined): AsyncGenerator<Uint8Array> {
    // Opened at the first piece: a stream that nobody reads holds no file.
    const file = await this.#reading(key, signal, (path) => this.#deps.files.open(path, "read"));
    if (file === undefined) throw missing(this.name, key);
    try {
      for (let offset = 0; ;) {
        signal?.throwIfAborted();
        const piece = new Uint8Array(PIECE_BYTES);
        const length = await file.read(piece, offset);
        if (length === 0) return;
        offset += length;
        yield piece.subarray(0, length);
      }
    } finally {
      await file.close();
    }
  }

  async put(key: string, body: Uint8Array | ByteSource, signal?: AbortSignal): Promise<void> {
    checkKey(key);
    await this.#detach(key);
    const source = body instanceof Uint8Array ? memorySource(key, body) : body;
    await this.#changing(`writing ${key}`, () => this.#write(key, source, signal));
  }

  async putIf(key: string, body: Uint8Array, etag: string | undefined): Promise<boolean> {
    checkKey(key);
    await this.#detach(key);
    return await this.#changing(`writing ${key}`, () =>
      this.#locked(async () => {
        if ((await this.attributes(key))?.etag !== etag) return false;
        await this.#write(key, memorySource(key, body), undefined);
        return true;
      }),
    );
  }

  async attributes(key: string, signal?: AbortSignal): Promise<ObjectAttributes | undefined> {
    return await this.#reading(key, signal, async (path) => {
      const { sizeBytes, modifiedMs } = await this.#statFile(path);
      const etag =
        sizeBytes <= HASHED_MAX_BYTES
          ? createHash("sha256")
              .update(await this.#deps.files.readFile(path))
              .digest("hex")
          : `${sizeBytes}-${modifiedMs}`;
      return { sizeBytes, modifiedMs, etag };
    });
  }

  async *list(prefix: string, options: ListOptions = {}): AsyncGenerator<ListedObject> {
    const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
    await this.#mustBeReachable("listing", this.#directory);
    yield* this.#listFolder(folder, prefix, options);
    await this.#unlessMissing("listing", async () =>
      this.#deps.mount?.check({ readsMounts: true }),
    );
  }

  /** `folder` is empty or ends with "/". */
  async *#listFolder(
    folder: string,
    prefix: string,
    options: ListOptions,
  ): AsyncGenerator<ListedObject> {
    const { delimiter, signal, withBrokenLinks } = options;
    for (const { key, stat } of await this.#entries(folder, prefix, options)) {
      signal?.throwIfAborted();
      if (stat === undefined) {
        const error = this.#brokenLink("listing", this.#path(key.replace(/\/$/, "")));
        if (withBrokenLinks) yield { key, error };
        // One tenant's link must not hide the others. Whoever lists it as a folder gets the error.
        else if (delimiter !== undefined) yield { key };
        else throw error;
      } else if (!stat.isDirectory) {
        yield { key, attributes: { sizeBytes: stat.sizeBytes, modifiedMs: stat.modifiedMs } };
      } else if (delimiter === undefined) {
        yield* this.#listFolder(key, prefix, options);
      } else if (await this.#hasObject(key)) yield { key };
    }
  }

  /** Files and folders (which end with "/") of a folder that may hold what is asked for, in the order of their keys. A broken link has no `stat`. */
  async #entries(
    folder: string,
    prefix: string,
    { startAfter = "", delimiter, withBrokenLinks }: ListOptions,
  ): Promise<{ readonly key: string; readonly stat: FileStat | undefined }[]> {
    const entries: { key: string; stat: FileStat | undefined }[] = [];
    for (const name of await this.#names(folder)) {
      if (!`${folder}${name}/`.startsWith(prefix)) continue;
      const stat = await this.#unlessMissing("listing", () =>
        this.#deps.files.stat(this.#path(`${folder}${name}`)),
      );
      if (stat === undefined && !(await this.#isLink(this.#path(folder + name)))) continue;
      const isFolder = stat?.isDirectory ?? (delimiter !== undefined && !withBrokenLinks);
      const key = `${folder}${name}${isFolder ? "/" : ""}`;
      const mayHoldMore =
        delimiter === undefined && stat?.isDirectory !== false && startAfter.startsWith(key);
      if (mayHoldMore || compareText(key, startAfter) > 0) entries.push({ key, stat });
    }
    return entries.toSorted((a, b) => compareText(a.key, b.key));
  }

  async #names(folder: string): Promise<string[]> {
    const path = this.#path(folder.slice(0, -1));
    const names = await this.#unlessMissing("listing", () => this.#deps.files.list(path));
    if (names === undefined) {
      await this.#mustBeReachable("listing", path);
      return [];
    }
    const found = names.filter((name) => !name.startsWith(OURS));
    for (const name of names) {
      if (TEMPORARY.test(name)) await this.#removeAbandoned(`${path}/${name}`);
      const link = name.slice(DETACHED.length);
      if (!name.startsWith(DETACHED) || found.includes(link)) continue;
      await this.#finishDetaching(path, link);
      found.push(link);
    }
    return found;
  }

  /** Rejects if `path`, or a folder on the way to it, is a broken link, or if the bucket's volume has gone. */
  async #mustBeReachable(doing: string, path: string): Promise<void> {
    const { files, mount } = this.#deps;
    for (let part = path; part !== "" && files.links !== undefined; part = parentOf(part)) {
      if (await this.#unlessMissing(doing, () => files.stat(part))) break;
      if (await this.#isLink(part)) throw this.#brokenLink(doing, part);
    }
    if (mount !== undefined) await this.#unlessMissing(doing, () => mount.check());
  }

  #brokenLink(doing: string, path: string): OpError {
    const reason = `the target of the symbolic link ${path} is missing; restore it or remove the link`;
    return unavailable(this.name, doing, new Error(reason));
  }

  async #isLink(path: string): Promise<boolean> {
    const { links } = this.#deps.files;
    return (
      links !== undefined &&
      (await this.#unlessMissing(`reading ${path}`, () => links.isLink(path))) === true
    );
  }

  /**
   * A block that is linked in may be another program's. Its linked folders on the way to `key` become
   * folders of links, so that writing or deleting `key` leaves the target as it is.
   */
  async #detach(key: string): Promise<void> {
    const { files } = this.#deps;
    await this.#mustBeReachable(`changing ${key}`, this.#path(parentOf(key)));
    const folders = key.split("/").slice(0, -1);
    const first = folders.findIndex((name, i) => i >= this.#tenantDepth && BLOCK_FOLDER.test(name));
    if (first === -1) return;
    let parent = this.#path(folders.slice(0, first).join("/"));
    for (const name of folders.slice(first)) {
      const [link, staged] = [`${parent}/${name}`, `${parent}/${DETACHED}${name}`];
      const replace = async (): Promise<void> => {
        if (!(await this.#isLink(link))) return;
        await files.removeDirectory(staged);
        await files.makeDirectory(staged);
        await files.links?.linkEntries(link, staged);
        await files.syncDirectory(staged);
        await files.syncDirectory(parentOf(link));
        await files.remove(link);
      };
      if (await this.#isLink(link))
        await this.#changing(`replacing ${link}`, () => this.#locked(replace));
      if (files.links !== undefined) await this.#finishDetaching(parent, name);
      parent = link;
    }
  }

  /** A folder cannot be renamed over a link, so this is a second step, which anybody may take after a crash. */
  async #finishDetaching(parent: string, name: string): Promise<void> {
    const { files } = this.#deps;
    const staged = `${parent}/${DETACHED}${name}`;
    await this.#unlessMissing(`replacing ${parent}/${name}`, async () => {
      await files.stat(staged);
      await files.rename(staged, `${parent}/${name}`);
      await files.syncDirectory(parent);
    });
  }

  /** Nobody else would ever do so: the process that wrote it is gone, and its successor uses other names. */
  async #removeAbandoned(path: string): Promise<void> {
    const { files, clock } = this.#deps;
    const stat = await this.#unlessMissing("listing", () => files.stat(path));
    if (stat?.isDirectory === false && clock.nowMs() - stat.modifiedMs > ABANDONED_MS) {
      await this.#unlessMissing("listing", () => files.remove(path));
    }
  }

  async #hasObject(folder: string): Promise<boolean> {
    try {
      for await (const _ of this.#listFolder(folder, folder, {})) return true;
      return false;
    } catch (error) {
      // One tenant's fault must not hide the others. Whoever lists its folder gets the error.
      if (error instanceof OpError) return true;
      throw error;
    }
  }

  async delete(key: string): Promise<void> {
    checkKey(key);
    const { files } = this.#deps;
    await this.#unlessMissing(`deleting ${key}`, async () => {
      // A broken link goes too, or the object would return with its target.
      const stat = await this.#unlessMissing(`deleting ${key}`, () => files.stat(this.#path(key)));
      if (stat?.isDirectory) return;
      if (stat === undefined && !(await this.#isLink(this.#path(key)))) {
        return await this.#mustBeReachable(`deleting ${key}`, this.#path(key));
      }
      await this.#detach(key);
      await this.#deps.mount?.markAll(this.#deps.random);
      await files.remove(this.#path(key));
      await this.#open.forget(this.#path(key));
      // Folders exist for their objects only.
      let folder = parentOf(key);
      while (folder !== "" && (await files.removeEmptyDirectory(this.#path(folder)))) {
        folder = parentOf(folder);
      }
      await files.syncDirectory(this.#path(folder));
    });
  }

  async #write(key: string, source: ByteSource, signal: AbortSignal | undefined): Promise<void> {
    const { files } = this.#deps;
    const { path: temporary, file } = await this.#createTemporary(parentOf(key));
    try {
      try {
        for (let offset = 0; offset < source.sizeBytes; offset += PIECE_BYTES) {
          signal?.throwIfAborted();
          const length = Math.min(PIECE_BYTES, source.sizeBytes - offset);
          await file.write(await source.read(offset, length, signal), offset);
        }
        await file.sync();
      } finally {
        await file.close();
      }
      signal?.throwIfAborted();
      await files.rename(temporary, this.#path(key));
      await this.#open.forget(this.#path(key));
    } catch (error) {
      await files.remove(temporary);
      throw error;
    }
    await files.syncDirectory(this.#path(parentOf(key)));
    // After an unmount, the object would lie under the bare mount point.
    await this.#deps.mount?.check({ readsMounts: true });
    await this.#deps.mount?.mark(this.#deps.random);
  }

  async #createTemporary(folder: string): Promise<{ path: string; file: FileHandle }> {
    const { files, random } = this.#deps;
    const path = `${this.#path(folder)}/${OURS}${random.uint32().toString(16)}${random.uint32().toString(16)}`;
    for (let attempt = 1; ; attempt++) {
      await this.#makeFolder(folder);
      try {
        return { path, file: await files.open(path, "write") };
      } catch (error) {
        // Somebody deleted the last object of the folder, and the folder with it.
        if (codeOf(error) !== "ENOENT" || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** Durably: a power cut must not take a folder with synced objects away. */
  async #makeFolder(folder: string): Promise<void> {
    const { files } = this.#deps;
    const path = this.#path(folder);
    const found = await this.#unlessMissing("writing", () => files.stat(path));
    if (found !== undefined) return;
    if (folder !== "") await this.#makeFolder(parentOf(folder));
    await files.makeDirectory(path);
    if (folder !== "") await files.syncDirectory(this.#path(parentOf(folder)));
  }

  /** One conditional write after the other, of this process and of others. */
  async #locked<T>(run: () => Promise<T>): Promise<T> {
    const before = this.#turn;
    const mine = (async () => {
      await before;
      const lock = await this.#lock();
      try {
        return await run();
      } finally {
        await lock.release();
      }
    })();
    this.#turn = mine.catch(() => undefined);
    return await mine;
  }

  async #lock(): Promise<{ release(): Promise<void> }> {
    const { clock, lockDirectory } = this.#deps;
    const beganMs = clock.monotonicMs();
    for (;;) {
      try {
        return await lockDirectory(this.#path(LOCK_DIRECTORY));
      } catch (error) {
        const isTaken = error instanceof OpError && error.code === "data-dir-locked";
        if (!isTaken || clock.monotonicMs() - beganMs > LOCK_WAIT_MAX_MS) throw error;
      }
      await new Promise<void>((resolve) => clock.after(LOCK_RETRY_MS, resolve));
    }
  }

  #path(key: string): string {
    return key === "" ? this.#directory : `${this.#directory}/${key}`;
  }

  async #statFile(path: string): Promise<FileStat> {
    const stat = await this.#deps.files.stat(path);
    // Whoever sees a block's new meta.json must also see its new files.
    await this.#open.forget(BLOCK_PATH.exec(path)?.[0] ?? path);
    if (stat.isDirectory) throw Object.assign(new Error(`EISDIR: ${path}`), { code: "EISDIR" });
    return stat;
  }

  async #reading<T>(
    key: string,
    signal: AbortSignal | undefined,
    run: (path: string) => Promise<T>,
  ): Promise<T | undefined> {
    checkKey(key);
    signal?.throwIfAborted();
    const { mount } = this.#deps;
    // Listings and writes check it often enough for reads that find their file.
    if (mount?.isVerified === false)
      await this.#unlessMissing(`reading ${key}`, () => mount.check());
    const found = await this.#unlessMissing(`reading ${key}`, () => run(this.#path(key)));
    if (found === undefined) await this.#mustBeReachable(`reading ${key}`, this.#path(key));
    return found;
  }

  async #unlessMissing<T>(doing: string, run: () => Promise<T>): Promise<T | undefined> {
    try {
      return await run();
    } catch (error) {
      if (isMissing(error)) return undefined;
      throw bucketError(this.name, doing, error);
    }
  }

  async #changing<T>(doing: string, run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (error) {
      throw bucketError(this.name, doing, error);
    }
  }
}

const ATTEMPTS_MAX = 100;

function parentOf(key: string): string {
  return key.slice(0, Math.max(key.lastIndexOf("/"), 0));
}
