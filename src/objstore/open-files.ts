/**
 * Shares open files among the range reads of a moment: opening and closing a file costs twice as much as a small read.
 * A file is not used for long, so that its deletion or replacement by another process shows soon, and its space is freed.
 */
import type { Clock, Timer } from "../base/clock.ts";
import type { FileHandle, FileSystem } from "../base/file-system.ts";

const FILES_MAX = 256;

interface OpenFile {
  readonly handle: Promise<FileHandle>;
  readonly timer: Timer | undefined;
  readers: number;
}

export class OpenFiles {
  readonly #files: FileSystem;
  readonly #clock: Clock;
  readonly #keptMs: number;
  readonly #byPath = new Map<string, OpenFile>();

  /** `keptMs`: from its opening, however busy the file is. 0: each read opens its file. */
  constructor(files: FileSystem, clock: Clock, keptMs: number) {
    this.#files = files;
    this.#clock = clock;
    this.#keptMs = keptMs;
  }

  /** As FileHandle.read. */
  async read(path: string, target: Uint8Array, offset: number): Promise<number> {
    const file = this.#byPath.get(path) ?? this.#open(path);
    let count = -1;
    file.readers++;
    try {
      count = await (await file.handle).read(target, offset);
      return count;
    } finally {
      file.readers--;
      // After an error or a short read, the path may lead to a better file.
      if (count < target.length || this.#byPath.get(path) !== file) await this.#drop(path, file);
    }
  }

  /** Later reads of the paths that begin with `prefix` open their files again. */
  async forget(prefix: string): Promise<void> {
    const found = [...this.#byPath].filter(([path]) => path.startsWith(prefix));
    await Promise.all(found.map(([path, file]) => this.#drop(path, file)));
  }

  #open(path: string): OpenFile {
    const isKept = this.#keptMs > 0 && this.#byPath.size < FILES_MAX;
    const file: OpenFile = {
      handle: this.#files.open(path, "read"),
      timer: isKept
        ? this.#clock.after(this.#keptMs, () => void this.#drop(path, file))
        : undefined,
      readers: 0,
    };
    if (isKept) this.#byPath.set(path, file);
    return file;
  }

  /** Its last reader closes it. */
  async #drop(path: string, file: OpenFile): Promise<void> {
    if (this.#byPath.get(path) === file) this.#byPath.delete(path);
    file.timer?.cancel();
    // Nothing was written, and a failure to open it has reached its readers.
    if (file.readers === 0)
      await file.handle.then((handle) => handle.close()).catch(() => undefined);
  }
}
