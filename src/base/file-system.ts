/**
 * The disk, injected. Paths are plain strings joined with "/". Errors carry Node's `code`
 * ("ENOENT", "ENOSPC", "EEXIST", …) whatever the implementation, so callers can tell them apart.
 * Implementations: sys/node-file-system.ts, test/testkit/memory-file-system.ts (can crash and run full).
 */
export interface FileSystem {
  /** Creates missing parents too; an existing folder is fine. */
  makeDirectory(path: string): Promise<void>;
  /** Names (not paths), sorted. ENOENT if the folder is missing. */
  list(path: string): Promise<string[]>;
  stat(path: string): Promise<FileStat>;
  /** "read": must exist. "write": creates if missing, keeps what is there. */
  open(path: string, mode: "read" | "write", options?: OpenOptions): Promise<FileHandle>;
  /** EFBIG if it has more than `sizeMaxBytes`, also as a pipe or device. */
  readFile(path: string, sizeMaxBytes?: number): Promise<Uint8Array>;
  /** Writes to a temporary name beside it, syncs, renames, syncs the folder: all or nothing. */
  writeFileAtomic(path: string, bytes: Uint8Array): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  /** A missing file is fine. */
  remove(path: string): Promise<void>;
  /** Recursive; a missing folder is fine. */
  removeDirectory(path: string): Promise<void>;
  /** False: something is in it, it is gone, or it is a link or a mount point. */
  removeEmptyDirectory(path: string): Promise<boolean>;
  /** Makes creations, renames and removals in the folder durable. */
  syncDirectory(path: string): Promise<void>;
  /** Where the volume of this path is mounted, followed by the mount points below it. Empty if the path is missing or the system does not tell. */
  mountPointsOf?(path: string): Promise<string[]>;
  /** Absent: this file system has none. */
  readonly links?: SymbolicLinks;
}

export interface SymbolicLinks {
  /** Also if its target is missing. ENOENT if the path itself is. */
  isLink(path: string): Promise<boolean>;
  /** Creates a link in the folder `into` for each entry of the folder that `from` leads to. */
  linkEntries(from: string, into: string): Promise<void>;
}

/** Open files share a bounded pool of descriptors. One for writing is synced before it gives up its descriptor. */
export interface OpenOptions {
  /** It stays outside the pool, and so never waits for it. For a fixed number of files only. */
  readonly keepsDescriptor?: boolean;
  /** It gives up its descriptor without a sync. Not for a file that is synced through this handle. */
  readonly isSyncedElsewhere?: boolean;
}

export interface FileStat {
  readonly sizeBytes: number;
  readonly isDirectory: boolean;
  readonly modifiedMs: number;
  /** The path is a symbolic link, and the other fields describe its target. */
  readonly isLink?: true;
  /** Of a directory: its device and inode numbers, if the file system has them. */
  readonly inode?: string;
  /** Of a directory: its ctime, which a move also sets. */
  readonly changedMs?: number;
}

/** An open file; all access is positional, the caller keeps the offset. */
export interface FileHandle {
  /** Reads up to target.length bytes at `offset`; the count is short only at the end of the file. */
  read(target: Uint8Array, offset: number): Promise<number>;
  /** Writes all of `bytes` (several buffers go out in one call) or throws; after a throw any part may be there. */
  write(bytes: Uint8Array | readonly Uint8Array[], offset: number): Promise<void>;
  truncate(sizeBytes: number): Promise<void>;
  /** fdatasync. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** What identifies the state of a volume (sys/volume-id.ts). */
export interface VolumeFiles {
  readonly directory: string;
  /** A file that the process never changes. */
  readonly constantFile: string;
  /** A file that the process overwrites in place with every write to the directory. */
  readonly changingFile: string;
}

export function fileTooLarge(path: string, sizeMaxBytes: number): Error {
  const message = `the file ${path} is larger than ${sizeMaxBytes} bytes`;
  return Object.assign(new Error(message), { code: "EFBIG" });
}
