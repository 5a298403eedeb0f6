/** A volume that goes away leaves a missing or empty directory, which must not be taken for the deletion of all its files. */
import type { FileSystem } from "./file-system.ts";
import { unlessMissing } from "./own-files.ts";

export class MountWatch {
  readonly #files: FileSystem;
  readonly #directory: string;
  /** Of the directory that last had files. */
  #inode: string | undefined;

  constructor(files: FileSystem, directory: string) {
    this.#files = files;
    this.#directory = directory;
  }

  /** Throws if the directory had files, and is now missing or another, empty one. */
  async check(): Promise<void> {
    const stat = await unlessMissing(this.#files.stat(this.#directory));
    if (stat?.inode === this.#inode) return;
    const names = stat && (await unlessMissing(this.#files.list(this.#directory)));
    if (names?.some((name) => name !== "lost+found")) this.#inode = stat?.inode;
    else if (this.#inode !== undefined) {
      const state = stat === undefined ? "is missing" : "was replaced by an empty one";
      const advice = "mount or restore it, or restart to continue without its files";
      const message = `the directory ${this.#directory} ${state}; ${advice}`;
      throw Object.assign(new Error(message), { code: "ESTALE" });
    }
  }
}
