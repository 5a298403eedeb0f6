/** An ext4 file system on a loop device, with block-level snapshots as LVM or a cloud disk has them. */
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { temporaryFolder } from "./folder.ts";

function run(command: string, ...args: string[]): string {
  return execFileSync(command, args, { encoding: "utf8", stdio: "pipe" }).trim();
}

export async function snapshotDisk() {
  const folder = await temporaryFolder("disk");
  const [image, snapshot, path] = ["image", "snapshot", "mount"].map(
    (name) => `${folder.path}/${name}`,
  ) as [string, string, string];
  mkdirSync(path);
  run("mkfs.ext4", "-q", image, "64M");
  const device = run("losetup", "--find", "--show", image);
  run("mount", device, path);
  return {
    path,
    snapshot: (): void => {
      run("fsfreeze", "--freeze", path);
      try {
        run("cp", image, snapshot);
      } finally {
        run("fsfreeze", "--unfreeze", path);
      }
    },
    /** On the same device, so that its number, and all inodes and times, are those of the snapshot. */
    restore: (): void => {
      run("umount", path);
      run("dd", `if=${snapshot}`, `of=${device}`, "bs=1M", "conv=fsync");
      run("mount", device, path);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      run("umount", "-l", path);
      run("losetup", "--detach", device);
      await folder[Symbol.asyncDispose]();
    },
  };
}
