import { type ByteSource, checkRange } from "./byte-source.ts";
import { CorruptionError } from "./errors.ts";
import type { FileSystem } from "./file-system.ts";

/** A file as a ByteSource. Its size is that of the moment when it was opened. */
export interface FileSource extends ByteSource {
  /** Call when no read is under way. */
  close(): Promise<void>;
}

export async function openFileSource(files: FileSystem, path: string): Promise<FileSource> {
  const handle = await files.open(path, "read");
  try {
    const { sizeBytes } = await files.stat(path);
    const source: FileSource = {
      name: path,
      sizeBytes,
      read: async (offsetBytes, lengthBytes, signal) => {
        signal?.throwIfAborted();
        checkRange(source, offsetBytes, lengthBytes);
        const bytes = new Uint8Array(lengthBytes);
        const read = await handle.read(bytes, offsetBytes);
        if (read === lengthBytes) return bytes;
        const where = { file: path, offsetBytes: offsetBytes + read };
        throw new CorruptionError("unexpected end of file", where);
      },
      close: () => handle.close(),
    };
    return source;
  } catch (error) {
    await handle.close();
    throw error;
  }
}
