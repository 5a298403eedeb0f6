import type { ByteWriter } from "../../base/byte-writer.ts";
import type { FileHandle, FileSystem } from "../../base/file-system.ts";

/** A file that is written from front to back. */
export class OutputFile {
  readonly #handle: FileHandle;
  sizeBytes = 0;

  private constructor(handle: FileHandle) {
    this.#handle = handle;
  }

  /** The file must not exist. */
  static async create(fileSystem: FileSystem, path: string): Promise<OutputFile> {
    return new OutputFile(await fileSystem.open(path, "write"));
  }

  async append(bytes: Uint8Array): Promise<void> {
    await this.#handle.write(bytes, this.sizeBytes);
    this.sizeBytes += bytes.length;
  }

  /** Appends what the writer has, and empties it. */
  async take(writer: ByteWriter): Promise<void> {
    if (writer.length > 0) await this.append(writer.written);
    writer.length = 0;
  }

  async overwrite(bytes: Uint8Array, offsetBytes: number): Promise<void> {
    await this.#handle.write(bytes, offsetBytes);
  }

  async finish(): Promise<void> {
    await this.#handle.sync();
    await this.#handle.close();
  }

  async abandon(): Promise<void> {
    await this.#handle.close();
  }
}
