import { readFile, stat } from "node:fs/promises";

/**
 * Identifies a directory for as long as its unsynced writes survive. It changes with a reboot, and when the directory is replaced
 * by a copy. Undefined where the kernel has no boot id.
 */
export async function volumeId(directory: string): Promise<string | undefined> {
  try {
    const boot = await readFile("/proc/sys/kernel/random/boot_id", "utf8");
    const { dev, ino, birthtimeNs } = await stat(directory, { bigint: true });
    return `${boot.trim()}/${dev}/${ino}/${birthtimeNs}`;
  } catch {
    return undefined;
  }
}
