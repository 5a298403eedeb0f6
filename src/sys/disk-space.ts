import { stat, statfs } from "node:fs/promises";

/** What this process may still write to the disk under a path. */
export async function freeDiskBytes(path: string): Promise<number> {
  const { bavail, bsize } = await statfs(path);
  return bavail * bsize;
}

export interface DiskSpace {
  /** The same for paths on the same file system. */
  readonly device: number;
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export async function diskSpace(path: string): Promise<DiskSpace> {
  const [{ dev }, { bavail, blocks, bsize }] = await Promise.all([stat(path), statfs(path)]);
  return { device: dev, freeBytes: bavail * bsize, totalBytes: blocks * bsize };
}
