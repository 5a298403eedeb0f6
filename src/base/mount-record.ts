/** Where a directory's volume was mounted, kept in the data directory for the next start (docs/formats/bucket-layout.md). */
import { createHash } from "node:crypto";
import { dirname, join, resolve } from "node:path";
import type { FileSystem } from "./file-system.ts";
import type { Logger } from "./logger.ts";

export interface MountState {
  /** Of the directory now, unless that is `/` or the data directory's. */
  readonly point: string | undefined;
  readonly recorded: string | undefined;
  /** The directory now lies on a volume above the recorded one. */
  readonly isUnmounted: boolean;
}

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class MountRecord {
  readonly file: string;
  readonly #directory: string;
  readonly #deps: Dependencies;
  #hasWarned = false;

  constructor(directory: string, dataDirectory: string, deps: Dependencies) {
    const hash = createHash("sha256").update(resolve(directory)).digest("hex").slice(0, 16);
    this.file = join(dataDirectory, `~mounted-${hash}`);
    this.#directory = directory;
    this.#deps = deps;
  }

  async read(): Promise<MountState> {
    const { files } = this.#deps;
    // Some targets need no data directory, and may not be able to read it.
    const bytes = await files.readFile(this.file).catch(() => undefined);
    const recorded = bytes && new TextDecoder().decode(bytes);
    const point = await files.mountPointOf?.(this.#directory);
    const isOwn = point !== "/" && point !== (await files.mountPointOf?.(dirname(this.file)));
    const isUnmounted = point !== undefined && recorded?.startsWith(join(point, "/")) === true;
    return { point: isOwn ? point : undefined, recorded, isUnmounted };
  }

  /** Never rejects: a full or read-only disk must not cost the directory. */
  async update({ point, recorded }: MountState): Promise<void> {
    if (point === undefined || point === recorded) return;
    const { files, logger } = this.#deps;
    try {
      await files.makeDirectory(dirname(this.file));
      await files.writeFileAtomic(this.file, new TextEncoder().encode(point));
    } catch (err) {
      const text = "cannot record a mount in -data-dir; a start without it would go unnoticed";
      if (!this.#hasWarned) logger.warn({ err, directory: this.#directory }, text);
      this.#hasWarned = true;
    }
  }
}
