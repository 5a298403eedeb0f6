import { CorruptionError } from "./errors.ts";

/**
 * Bytes of a known size that can be read from anywhere: an open file, an object of a bucket, memory. What parses a block does
 * not know where the block lies.
 */
export interface ByteSource {
  /** For messages: a path, or the key of an object. */
  readonly name: string;
  readonly sizeBytes: number;
  /**
   * Exactly `lengthBytes` bytes from `offsetBytes` on. Reading past the end rejects with a CorruptionError: whoever asks has
   * learned the place from the bytes themselves. The answer belongs to the caller.
   */
  read(offsetBytes: number, lengthBytes: number, signal?: AbortSignal): Promise<Uint8Array>;
}

export function memorySource(name: string, bytes: Uint8Array): ByteSource {
  const source: ByteSource = {
    name,
    sizeBytes: bytes.length,
    read: async (offsetBytes, lengthBytes) => {
      checkRange(source, offsetBytes, lengthBytes);
      return bytes.slice(offsetBytes, offsetBytes + lengthBytes);
    },
  };
  return source;
}

/** For implementations of `read`. */
export function checkRange(
  { name, sizeBytes }: ByteSource,
  offsetBytes: number,
  lengthBytes: number,
): void {
  if (offsetBytes >= 0 && lengthBytes >= 0 && offsetBytes + lengthBytes <= sizeBytes) return;
  const message = `expected ${lengthBytes} bytes at this offset, but the file has ${sizeBytes} in total`;
  throw new CorruptionError(message, { file: name, offsetBytes });
}
