import { randomUUID } from "node:crypto";
import {
  type FileHandle,
  link,
  open,
  readdir,
  readFile,
  realpath,
  rename,
  rm,
  stat,
  unlink,
} from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { OpError } from "../base/errors.ts";
import { withPath } from "./error-path.ts";
import { isFileLocked, lockEmptyFile } from "./file-lock.ts";
import { makeDirectory } from "./make-directory.ts";

/**
 * A lock file that keeps two processes from one data folder. It names its holder, who keeps a kernel lock on it (file-lock.ts);
 * a file that nobody has locked is stale and is taken over.
 *
 * Older releases, and file systems without locks, leave a file without a kernel lock. Its holder is judged by the process id
 * and, on Linux, the boot id and start time, which works only within one PID namespace.
 *
 * On a full disk the file stays empty, so that the folder's data can be served. Only the kernel lock then shows its holder.
 *
 * The file appears whole and locked (it is linked from a finished one, which fails if the name exists). Taking over is itself
 * done under a lock of the same kind, so of several processes that see a stale lock only one replaces it.
 */
export interface DataDirLock {
  release(): Promise<void>;
}

/** No tenant can have this name: the file may lie among the folders of tenants. */
const NAME = "~muninn.lock";

interface Holder {
  readonly pid: number;
  /** What /proc says of the process; "" where there is no /proc. */
  readonly birth: string;
  /** Tells this lock from all others. */
  readonly token: string;
  /** A container's name, as a rule; "" in files of older releases. */
  readonly host: string;
  readonly hasKernelLock: boolean;
}

/**
 * The locks of this process, by real path. It must not read a lock file of its own, nor let the collector close one:
 * either would drop the kernel lock.
 */
const held = new Map<string, Promise<AsyncDisposable>>();

/** Throws OpError "data-dir-locked" if a living process has the folder. Makes the folder if it is missing. */
export async function lockDataDirectory(directory: string): Promise<DataDirLock> {
  await makeDirectory(directory);
  const path = join(directory, NAME);
  const key = await realpath(directory);
  if (held.has(key)) throw lockedError(path, { pid: process.pid, host: hostname() });
  const holding = hold(path);
  held.set(key, holding);
  await using undo = new AsyncDisposableStack();
  undo.defer(() => void held.delete(key));
  undo.use(await holding);
  const lock = undo.move();
  return { release: () => lock.disposeAsync() };
}

async function hold(path: string): Promise<AsyncDisposable> {
  const token = randomUUID();
  const prepared = `${path}.${token}`;
  await using undo = new AsyncDisposableStack();
  const file = undo.use(await open(prepared, "wx+"));
  try {
    const hasKernelLock = undo.use(lockEmptyFile(prepared)) !== undefined;
    const { pid } = process;
    const mine: Holder = { pid, birth: await birthOf(pid), token, host: hostname(), hasKernelLock };
    const isNamed = await nameHolder(file, mine, path);
    while (!(await linkNew(prepared, path))) {
      const holder = await holderOf(path);
      if (holder === undefined) continue;
      if (await isAlive(holder, path)) throw lockedError(path, holder);
      if (await replaceStale(path, holder, prepared)) break;
    }
    // The stale file may have freed the space.
    if (!isNamed) await nameHolder(file, mine, path);
  } catch (error) {
    throw withPath(error, path);
  } finally {
    await rm(prepared, { force: true });
  }
  undo.defer(async () => {
    if (await isStillMine(path, file, token)) await unlink(path);
  });
  return undo.move();
}

/** False if the disk is full and the kernel lock will do. */
async function nameHolder(file: FileHandle, holder: Holder, path: string): Promise<boolean> {
  try {
    await file.write(JSON.stringify(holder), 0);
    // Other machines on a network file system must not find it empty.
    await file.datasync();
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (!holder.hasKernelLock || (code !== "ENOSPC" && code !== "EDQUOT")) throw error;
    // A new folder has nothing to serve.
    if ((await readdir(dirname(path))).every((name) => name.startsWith(NAME))) throw error;
    return false;
  }
}

/** False if somebody else replaced or removed the stale lock first. */
async function replaceStale(path: string, stale: Holder, prepared: string): Promise<boolean> {
  await using _takeover = await hold(`${path}.takeover`);
  const now = await holderOf(path);
  // Empty files all have the same token.
  if (now?.token !== stale.token || (await isAlive(now, path))) return false;
  await rename(prepared, path);
  return true;
}

/** Reads through the descriptor that is open already, so the kernel lock stays until the file is gone. */
async function isStillMine(path: string, file: FileHandle, token: string): Promise<boolean> {
  const named = await unlessMissing(stat(path, { bigint: true }));
  if (named?.ino !== (await file.stat({ bigint: true })).ino) return false;
  const { buffer, bytesRead } = await file.read({ position: 0 });
  return bytesRead === 0 || buffer.subarray(0, bytesRead).includes(token);
}

async function linkNew(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}

async function unlessMissing<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** Undefined if there is no lock. A file that names nobody has a holder only while it is locked. */
async function holderOf(path: string): Promise<Holder | undefined> {
  const text = await unlessMissing(readFile(path, "utf8"));
  if (text === undefined) return undefined;
  const unnamed: Holder = { pid: 0, birth: "", token: text, host: "", hasKernelLock: true };
  try {
    const {
      pid,
      birth,
      token,
      host = "",
      hasKernelLock = false,
    } = (JSON.parse(text) ?? {}) as Partial<Holder>;
    const isOurs = typeof pid === "number" && Number.isInteger(pid) && pid > 0;
    if (!isOurs || typeof birth !== "string" || typeof token !== "string") return unnamed;
    return { pid, birth, token, host, hasKernelLock };
  } catch (error) {
    if (error instanceof SyntaxError) return unnamed;
    throw error;
  }
}

async function isAlive(holder: Holder, path: string): Promise<boolean> {
  if (holder.hasKernelLock) return isFileLocked(path);
  try {
    process.kill(holder.pid, 0);
  } catch (error) {
    // EPERM: it lives and belongs to another user.
    if ((error as NodeJS.ErrnoException).code === "ESRCH") return false;
  }
  const birth = await birthOf(holder.pid);
  return birth === "" || holder.birth === "" || birth === holder.birth;
}

/** The boot id and the start time of a process in clock ticks since boot; "" where that cannot be known. */
async function birthOf(pid: number): Promise<string> {
  try {
    const boot = await readFile("/proc/sys/kernel/random/boot_id", "utf8");
    const status = await readFile(`/proc/${pid}/stat`, "utf8");
    // The name of the program, in parentheses, may hold anything; the start time is the 20th field after it.
    const fields = status.slice(status.lastIndexOf(")") + 2).split(" ");
    return `${boot.trim()} ${fields[19] ?? ""}`;
  } catch {
    return "";
  }
}

function lockedError(path: string, { pid, host }: Pick<Holder, "pid" | "host">): OpError {
  const holder = pid === 0 ? "another process" : `process ${pid}`;
  return new OpError(
    "data-dir-locked",
    `${dirname(path)} is in use by ${holder}${host === "" ? "" : ` on host ${host}`} (lock file ${path}): stop that process, or give this one another -data-dir`,
    { path, pid },
  );
}
