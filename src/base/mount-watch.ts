/** A volume that goes away leaves no directory or another one, which must not be taken for the deletion of all its files. */
import { createHash } from "node:crypto";
import { dirname, join, resolve } from "node:path";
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
  readonly #recordFile: string | undefined;
  /** Once the directory has had files. */
  #seen: Seen | undefined;
  #isVerified = false;
  #marking: Promise<void> | undefined;

  /** `dataDirectory`: where to record, for the next start, the mount point of a directory with files. */
  constructor(files: FileSystem, directory: string, dataDirectory?: string) {
    this.#files = files;
    this.#directory = directory;
    const hash = createHash("sha256").update(resolve(directory)).digest("hex").slice(0, 16);
    this.#recordFile = dataDirectory && join(dataDirectory, `~mounted-${hash}`);
  }

  /** Whether the last check has passed. */
  get isVerified(): boolean {
    return this.#isVerified;
  }

  /** Throws if the directory had files, and is now missing or unmounted, or is another one without its mark or, if it had none, without files. */
  async check(): Promise<void> {
    try {
      await this.#check();
      this.#isVerified = true;
    } catch (error) {
      this.#isVerified = false;
      throw error;
    }
  }

  async #check(): Promise<void> {
    const stat = await unlessMissing(this.#files.stat(this.#directory));
    const seen = this.#seen;
    // A file system without inodes.
    if (stat !== undefined && stat.inode === undefined) return;
    const isSame = seen !== undefined && stat?.inode === seen.inode;
    if (isSame && stat?.modifiedMs === seen.modifiedMs) return;
    const names = (stat && (await unlessMissing(this.#files.list(this.#directory)))) ?? [];
    const marks = names.filter((name) => name.startsWith(MARK));
    const hasFiles = names.some((name) => name !== "lost+found" && !name.startsWith("."));
    // A new volume may have the same inode, and earlier releases delete the mark.
    const isKnown = seen?.marks.length
      ? marks.some((mark) => seen.marks.includes(mark)) || (isSame && hasFiles)
      : isSame || hasFiles;
    const recorded = await this.#readRecord();
    const mount = this.#recordFile && (await this.#files.mountPointOf?.(this.#directory));
    // What lies under a mount point may be an old copy of the same files.
    const isUnmounted = mount && recorded?.startsWith(mount === "/" ? mount : `${mount}/`);
    if (stat !== undefined && isKnown && !isUnmounted) {
      this.#seen = { inode: stat.inode, modifiedMs: stat.modifiedMs, marks };
      // A full or read-only disk must not cost the bucket.
      if (mount && mount !== recorded) await this.#record(mount).catch(() => undefined);
      return;
    }
    const steps = [
      ...(recorded === undefined ? [] : [`delete ${this.#recordFile}`]),
      ...(seen === undefined ? [] : ["restart"]),
    ];
    if (steps.length === 0) return;
    const other = isUnmounted
      ? `was on a volume that is no longer mounted at ${recorded}`
      : "was replaced by one without its files";
    const advice = `mount or restore it, or ${steps.join(" and ")} if it is right as it is`;
    const message = `the directory ${this.#directory} ${stat ? other : "is missing"}: ${advice}`;
    throw Object.assign(new Error(message), { code: "ESTALE" });
  }

  async #readRecord(): Promise<string | undefined> {
    if (this.#recordFile === undefined) return undefined;
    // Some targets need no data directory, and may not be able to read it.
    const bytes = await this.#files.readFile(this.#recordFile).catch(() => undefined);
    return bytes && new TextDecoder().decode(bytes);
  }

  async #record(mount: string): Promise<void> {
    const file = this.#recordFile;
    if (file === undefined || mount === "/") return;
    if (mount === (await this.#files.mountPointOf?.(dirname(file)))) return;
    await this.#files.writeFileAtomic(file, new TextEncoder().encode(mount));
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
