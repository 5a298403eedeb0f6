/** A volume that goes away leaves no directory or another one, which must not be taken for the deletion of all its files. */
import type { FileSystem } from "./file-system.ts";
import { unlessMissing } from "./own-files.ts";
import { type Random, randomId } from "./random.ts";

/** An empty file, by which the directory is recognised if it is mounted again or copied (docs/formats/bucket-layout.md). */
const MARK = "~muninn.id.";

interface Seen {
  readonly inode: string | undefined;
  readonly modifiedMs: number;
  readonly marks: readonly string[];
}

export class MountWatch {
  readonly #files: FileSystem;
  readonly #directory: string;
  /** Once the directory has had files. */
  #seen: Seen | undefined;
  #marking: Promise<void> | undefined;

  constructor(files: FileSystem, directory: string) {
    this.#files = files;
    this.#directory = directory;
  }

  /** Throws if the directory had files, and is now missing, or is another one without its mark or, if it had none, without files. */
  async check(): Promise<void> {
    const stat = await unlessMissing(this.#files.stat(this.#directory));
    const seen = this.#seen;
    const isSame = stat?.inode === seen?.inode;
    if (isSame && stat?.modifiedMs === seen?.modifiedMs) return;
    // A file system without inodes.
    if (isSame && seen === undefined) return;
    const names = (stat && (await unlessMissing(this.#files.list(this.#directory)))) ?? [];
    const marks = names.filter((name) => name.startsWith(MARK));
    const isKnown = seen?.marks.length
      ? marks.some((mark) => seen.marks.includes(mark))
      : names.some((name) => name !== "lost+found" && !name.startsWith("."));
    if (stat !== undefined && (isSame || isKnown)) {
      this.#seen = { inode: stat.inode, modifiedMs: stat.modifiedMs, marks };
    } else if (seen !== undefined) {
      const state = stat === undefined ? "is missing" : "was replaced by one without its files";
      const advice = "mount or restore it, or restart if it is right as it is";
      const message = `the directory ${this.#directory} ${state}: ${advice}`;
      throw Object.assign(new Error(message), { code: "ESTALE" });
    }
  }

  /** After a write to the directory. Never rejects: the next write tries again. */
  async mark(random: Random): Promise<void> {
    if (this.#seen?.marks.length) return;
    this.#marking ??= this.#mark(random).catch(() => undefined);
    await this.#marking;
    this.#marking = undefined;
  }

  async #mark(random: Random): Promise<void> {
    await this.check();
    if (this.#seen?.marks.length !== 0) return;
    const mark = MARK + randomId(random);
    const file = await this.#files.open(`${this.#directory}/${mark}`, "write");
    await file.close();
    this.#seen = { ...this.#seen, marks: [mark] };
  }
}
