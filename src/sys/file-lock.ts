/**
 * A POSIX record lock on a file. The kernel drops it when its process ends, however that happens, and every process that
 * sees the file sees the lock: across PID and network namespaces, and across machines on NFS.
 *
 * Node has no fcntl(), and a native addon could not go into the binary. Its built-in SQLite takes exactly this lock for an
 * exclusive transaction, and tests for it before it reads a byte of the file.
 *
 * A process loses the lock when it closes ANY descriptor of the file, so the holder must not open the file by name again.
 */
import type { DatabaseSync } from "node:sqlite";

const SQLITE_BUSY = 5;
const SQLITE_CANTOPEN = 14;
const SQLITE_NOTADB = 26;

/** Locks an empty file; it may be written afterwards. Undefined where the file system has no such locks. */
export function lockEmptyFile(path: string): Disposable | undefined {
  // Windows cannot rename or remove a file that SQLite has open.
  if (process.platform === "win32") return undefined;
  let database: DatabaseSync | undefined;
  try {
    database = open(path, { readOnly: false });
    database.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    return database;
  } catch (error) {
    database?.close();
    if (codeOf(error) === undefined) throw error;
    return undefined;
  }
}

/** False also if the file is gone. */
export function isFileLocked(path: string): boolean {
  try {
    using database = open(path, { readOnly: true });
    database.exec("PRAGMA schema_version");
    return false;
  } catch (error) {
    const code = codeOf(error);
    if (code === SQLITE_BUSY) return true;
    if (code === SQLITE_NOTADB || code === SQLITE_CANTOPEN) return false;
    throw error;
  }
}

function open(path: string, options: { readonly readOnly: boolean }): DatabaseSync {
  // Loaded on first use, which `-help` never reaches.
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  return new DatabaseSync(path, options);
}

function codeOf(error: unknown): number | undefined {
  return (error as { errcode?: number }).errcode;
}
