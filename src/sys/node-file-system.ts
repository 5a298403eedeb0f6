import { constants, createReadStream } from "node:fs";
import {
  lstat,
  open,
  readdir,
  readFile,
  realpath,
  rename,
  rm,
  rmdir,
  stat,
  symlink,
} from "node:fs/promises";
import { dirname } from "node:path";
import { isMainThread } from "node:worker_threads";
import type {
  FileHandle,
  FileStat,
  FileSystem,
  OpenOptions,
  SymbolicLinks,
} from "../base/file-system.ts";
import { fileTooLarge } from "../base/file-system.ts";
import { type Descriptor, DescriptorPool } from "./descriptor-pool.ts";
import { withPath } from "./error-path.ts";
import { makeDirectory } from "./make-directory.ts";
import { openFilesMax } from "./process-limits.ts";

/** Leaves most of the process's descriptors to sockets and to the pools of other threads. */
function defaultPoolSize(): number {
  return Math.min(4096, Math.ceil(openFilesMax() / (isMainThread ? 4 : 16)));
}

const LINKS: SymbolicLinks = {
  isLink: async (path) => (await lstat(path)).isSymbolicLink(),
  async linkEntries(from, into) {
    const target = await realpath(from);
    for (const name of await readdir(target)) await symlink(`${target}/${name}`, `${into}/${name}`);
  },
};

/**
 * The machine's disk. Short reads and writes, which the operating system may make at any time, are
 * continued here, so that callers see all or an error.
 */
export class NodeFileSystem implements FileSystem {
  readonly links: SymbolicLinks = LINKS;
  readonly #pool: DescriptorPool;
  readonly #replacing = new Map<string, Promise<void>>();

  constructor(descriptorsMax = defaultPoolSize()) {
    this.#pool = new DescriptorPool(descriptorsMax);
  }

  async makeDirectory(path: string): Promise<void> {
    await makeDirectory(path);
  }

  async list(path: string): Promise<string[]> {
    return (await readdir(path)).toSorted();
  }

  async mountPointsOf(path: string): Promise<string[]> {
    const table = await this.#pool
      .withSlot(() => readFile("/proc/self/mounts", "utf8"))
      .catch(() => "");
    const real = await realpath(path).catch(() => undefined);
    const unescaped = (text = ""): string =>
      text.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
        String.fromCharCode(Number.parseInt(octal, 8)),
      );
    if (real === undefined || table === "") return [];
    const points = new Set(table.split("\n").map((line) => unescaped(line.split(" ")[1])));
    let point = real;
    while (point !== "/" && !points.has(point)) point = dirname(point);
    // Snapshots in `.zfs` or `.snapshot` are mounted only while they are read.
    const isBelow = (one: string): boolean =>
      one.startsWith(`${real}/`) && !one.includes("/.", real.length);
    return [point].concat([...points].filter(isBelow).sort());
  }

  async stat(path: string): Promise<FileStat> {
    const entry = await lstat(path);
    const found = entry.isSymbolicLink() ? await stat(path) : entry;
    return {
      ...(entry.isSymbolicLink() && { isLink: true }),
      ...(found.isDirectory() && {
        inode: `${found.dev}:${found.ino}`,
        changedMs: Math.trunc(found.ctimeMs),
      }),
      sizeBytes: found.size,
      isDirectory: found.isDirectory(),
      modifiedMs: Math.trunc(found.mtimeMs),
    };
  }

  async open(path: string, mode: "read" | "write", options?: OpenOptions): Promise<FileHandle> {
    // Not "a" (Linux then ignores positions) and not "w" (it would empty the file).
    const flags = mode === "read" ? constants.O_RDONLY : constants.O_RDWR | constants.O_CREAT;
    if (!options?.keepsDescriptor) {
      const mustSync = mode === "write" && !options?.isSyncedElsewhere;
      return new NodeHandle(path, await this.#pool.open(path, flags, mustSync));
    }
    const file = await open(path, flags, 0o644);
    return new NodeHandle(path, { use: (work) => work(file), close: () => file.close() });
  }

  async readFile(path: string, sizeMaxBytes = Infinity): Promise<Uint8Array> {
    if (sizeMaxBytes === Infinity) return await this.#pool.withSlot(() => readFile(path));
    // A pipe has no size to ask for.
    const parts = await this.#pool.withSlot(() =>
      Array.fromAsync<Buffer>(createReadStream(path, { end: sizeMaxBytes })),
    );
    const bytes = Buffer.concat(parts);
    if (bytes.length > sizeMaxBytes) throw fileTooLarge(path, sizeMaxBytes);
    return bytes;
  }

  /** Writes to one path share a temporary file, so they take turns. */
  async writeFileAtomic(path: string, bytes: Uint8Array): Promise<void> {
    const write = (): Promise<void> => this.#replace(path, bytes);
    const written = this.#replacing.get(path)?.then(write, write) ?? write();
    this.#replacing.set(path, written);
    try {
      await written;
    } finally {
      if (this.#replacing.get(path) === written) this.#replacing.delete(path);
    }
  }

  async #replace(path: string, bytes: Uint8Array): Promise<void> {
    const temporary = `${path}.tmp`;
    try {
      await this.#pool.withSlot(async () => {
        await using file = await open(temporary, "w", 0o644);
        await file.writeFile(bytes);
        await file.sync();
      });
      await this.rename(temporary, path);
    } catch (error) {
      // The old content stays; half of the new one must not lie about.
      await rm(temporary, { force: true });
      throw withPath(error, path);
    }
    await this.syncDirectory(dirname(path));
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#pool.pin(from);
    await this.#pool.pin(to);
    await rename(from, to);
  }

  async remove(path: string): Promise<void> {
    await this.#pool.pin(path);
    await rm(path, { force: true });
  }

  async removeDirectory(path: string): Promise<void> {
    await this.#pool.pin(path);
    await rm(path, { recursive: true, force: true });
  }

  async removeEmptyDirectory(path: string): Promise<boolean> {
    try {
      await rmdir(path);
      return true;
    } catch (error) {
      const { code = "" } = error as NodeJS.ErrnoException;
      if (["ENOTEMPTY", "EEXIST", "ENOENT", "ENOTDIR", "EBUSY"].includes(code)) return false;
      throw error;
    }
  }

  async syncDirectory(path: string): Promise<void> {
    // Windows cannot open a folder for syncing; NTFS journals names by itself.
    if (process.platform === "win32") return;
    await this.#pool.withSlot(async () => {
      await using directory = await open(path, constants.O_RDONLY);
      await directory.sync();
    });
  }
}

/** The most buffers that one writev takes (IOV_MAX of Linux and macOS). */
const BUFFERS_MAX = 1024;
/** Node takes the length of one read or write as a 32-bit integer. */
const CALL_BYTES_MAX = 2 ** 30;

class NodeHandle implements FileHandle {
  readonly #file: Descriptor;

  constructor(path: string, file: Descriptor) {
    const fail = (error: unknown): never => {
      throw withPath(error, path);
    };
    this.#file = { use: (work) => file.use(work).catch(fail), close: () => file.close() };
  }

  async read(target: Uint8Array, offset: number): Promise<number> {
    let done = 0;
    while (done < target.length) {
      const length = Math.min(target.length - done, CALL_BYTES_MAX);
      const part = target.subarray(done, done + length);
      const { bytesRead } = await this.#file.use((file) =>
        file.read(part, 0, length, offset + done),
      );
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return done;
  }

  async write(bytes: Uint8Array | readonly Uint8Array[], offset: number): Promise<void> {
    let rest = (bytes instanceof Uint8Array ? [bytes] : bytes).filter((part) => part.length > 0);
    for (let at = offset; rest[0] !== undefined;) {
      const first = rest[0];
      const { bytesWritten } = await this.#file.use<{ bytesWritten: number }>((file) =>
        rest.length === 1
          ? file.write(first, 0, Math.min(first.length, CALL_BYTES_MAX), at)
          : file.writev(rest.slice(0, BUFFERS_MAX), at),
      );
      if (bytesWritten === 0) throw noProgress();
      at += bytesWritten;
      rest = without(rest, bytesWritten);
    }
  }

  async truncate(sizeBytes: number): Promise<void> {
    await this.#file.use((file) => file.truncate(sizeBytes));
  }

  async sync(): Promise<void> {
    await this.#file.use((file) => file.datasync());
  }

  async close(): Promise<void> {
    await this.#file.close();
  }
}

function noProgress(): Error {
  return Object.assign(new Error("EIO: a write to the disk wrote 0 bytes"), { code: "EIO" });
}

/** What is left of `parts` after their first `count` bytes. */
function without(parts: readonly Uint8Array[], count: number): Uint8Array[] {
  const left: Uint8Array[] = [];
  let skip = count;
  for (const part of parts) {
    if (skip >= part.length) skip -= part.length;
    else {
      left.push(skip === 0 ? part : part.subarray(skip));
      skip = 0;
    }
  }
  return left;
}
