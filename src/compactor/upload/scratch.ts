/** Disk space for uploads under way. */
import { OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { type Layout, removeOwnFiles } from "../../base/own-files.ts";
import type { Random } from "../../base/random.ts";
import { BLOCK_LAYOUT } from "../../tsdb/block/block-files.ts";
import type { CompactionWorkers } from "../jobs/compaction-workers.ts";

/** One file on its way to the bucket, or a block to validate. */
const FOLDER_LAYOUT: Layout = [{ name: /^file$/ }, ...BLOCK_LAYOUT];

export class Scratch {
  readonly #directory: string;
  readonly #files: FileSystem;
  readonly #disk: Pick<CompactionWorkers, "freeBytes">;
  readonly #random: Random;
  #reservedBytes = 0;

  constructor(
    directory: string,
    files: FileSystem,
    disk: Pick<CompactionWorkers, "freeBytes">,
    random: Random,
  ) {
    this.#directory = directory;
    this.#files = files;
    this.#disk = disk;
    this.#random = random;
  }

  async clear(): Promise<void> {
    await removeOwnFiles(this.#files, this.#directory, [{ name: /^\d+$/, inside: FOLDER_LAYOUT }]);
  }

  /** Lends an empty folder with room for so many bytes. The disk may be the write-ahead log's too, so a client must not fill it. */
  async use<Result>(sizeBytes: number, work: (folder: string) => Promise<Result>): Promise<Result> {
    // Not a counter: the directory is not locked, and another compactor may have it too.
    const folder = `${this.#directory}/${this.#random.uint32()}${this.#random.uint32()}`;
    await this.#files.makeDirectory(folder);
    this.#reservedBytes += sizeBytes;
    try {
      const freeBytes = await this.#disk.freeBytes(folder);
      if (freeBytes >= 2 * this.#reservedBytes) return await work(folder);
      throw new OpError(
        "block-upload-no-space",
        `${sizeBytes} bytes do not fit on the compactor's disk: uploads may use half of the ${freeBytes} that are free in -compactor.data-dir`,
      );
    } finally {
      this.#reservedBytes -= sizeBytes;
      await removeOwnFiles(this.#files, folder, FOLDER_LAYOUT);
      await this.#files.removeEmptyDirectory(folder);
    }
  }
}

/** Writes at most `bytesMax` to a new file. Resolves with the size of the body, or with more than `bytesMax`. */
export async function spool(
  files: FileSystem,
  path: string,
  body: AsyncIterable<Uint8Array>,
  bytesMax: number,
): Promise<number> {
  const file = await files.open(path, "write");
  try {
    let sizeBytes = 0;
    for await (const piece of body) {
      if (sizeBytes + piece.length > bytesMax) return sizeBytes + piece.length;
      await file.write(piece, sizeBytes);
      sizeBytes += piece.length;
    }
    return sizeBytes;
  } finally {
    await file.close();
  }
}
