import { readFile, readlink, stat, statfs } from "node:fs/promises";
import { basename, dirname } from "node:path";
import type { VolumeFiles } from "../base/file-system.ts";

/** By magic number. Linux makes a folder in `/sys/fs/NAME` when it mounts one, with an inode number that it does not use again. */
const BLOCK_FILE_SYSTEMS: ReadonlyMap<number, string> = new Map([
  [0xef53, "ext4"],
  [0x58465342, "xfs"],
]);
const TMPFS = 0x01021994;
const OVERLAYFS = 0x794c7630;
/** Of `/proc/PID/stat`, counted from the field after the command's name. */
const START_TIME_FIELD = 19;

/** Undefined where the kernel has none. */
export async function bootId(): Promise<string | undefined> {
  return (await readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(() => undefined))?.trim();
}

/**
 * Identifies a directory for as long as its unsynced writes survive and no earlier copy is put back. Undefined where the kernel
 * has no boot id, or the file system could be rolled back without a trace.
 *
 * No tool can set a change time. So one that restores all files changes that of the constant file, and one that restores only
 * what differs either replaces the changing file or leaves its modification time before its change time.
 */
export async function volumeId(paths: VolumeFiles): Promise<string | undefined> {
  const boot = await bootId();
  if (boot === undefined) return undefined;
  try {
    const { dev, ino, birthtimeNs } = await stat(paths.directory, { bigint: true });
    const constant = await stat(paths.constantFile, { bigint: true });
    const changing = await stat(paths.changingFile, { bigint: true });
    const isRestored = changing.mtimeNs !== changing.ctimeNs;
    const files = [constant.ctimeNs, changing.ino, changing.birthtimeNs, Number(isRestored)];
    const mounts = await Promise.all([paths.directory, dirname(paths.changingFile)].map(mountId));
    if (mounts.includes(undefined)) return undefined;
    return [boot, dev, ino, birthtimeNs, ...files, ...mounts].join("/");
  } catch {
    return undefined;
  }
}

/** A snapshot of a block device has the same inodes and times, but restoring it takes a new mount. ZFS or NFS need none. */
async function mountId(directory: string): Promise<string | undefined> {
  const { type } = await statfs(directory);
  const { dev } = await stat(directory, { bigint: true });
  if (type === TMPFS) return "";
  if (type === OVERLAYFS && dev === (await stat("/", { bigint: true })).dev) {
    // A container's root stays mounted while its first process runs.
    return (await readFile("/proc/1/stat", "utf8")).split(") ").at(-1)?.split(" ")[
      START_TIME_FIELD
    ];
  }
  const name = BLOCK_FILE_SYSTEMS.get(type);
  if (name === undefined) return undefined;
  const [major, minor] = [(dev >> 8n) & 0xfffn, (dev & 0xffn) | ((dev >> 12n) & 0xfff00n)];
  const device = basename(await readlink(`/sys/dev/block/${major}:${minor}`));
  return String((await stat(`/sys/fs/${name}/${device}`, { bigint: true })).ino);
}
