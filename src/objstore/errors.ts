/** The two ways in which a bucket fails, and whether one of them is worth another try later. */
import { CorruptionError, errorMessage, OpError } from "../base/errors.ts";

/** Another try may help: the network, the server or the disk has a bad time. */
export function unavailable(bucket: string, doing: string, cause: unknown): OpError {
  return new OpError(
    "object-storage-unavailable",
    `${bucket} is unavailable: ${doing}: ${errorMessage(cause)}`,
    { bucket },
    { cause },
  );
}

export function isBucketDown(error: unknown): boolean {
  return error instanceof OpError && error.code === "object-storage-unavailable";
}

/** An operator has to act. `reason` says what is wrong and which key of the configuration to look at. */
export function refused(bucket: string, doing: string, reason: string, cause?: unknown): OpError {
  return new OpError(
    "object-storage-refused",
    `${bucket} refuses: ${doing}: ${reason}`,
    { bucket },
    { cause },
  );
}

/** For objects that were there a moment ago: blocks are deleted while somebody reads them. */
export function missing(bucket: string, key: string): OpError {
  return new OpError("object-missing", `${key} is no longer in ${bucket}`, { bucket, key });
}

/** An object that is expected to be small and is not: whoever wrote it, it is not read into memory. */
export function tooLarge(
  bucket: string,
  key: string,
  sizeBytes: number,
  sizeMaxBytes: number,
): OpError {
  return new OpError(
    "object-too-large",
    `${key} in ${bucket} has ${sizeBytes} bytes, more than the limit of ${sizeMaxBytes}`,
    { bucket, key, sizeBytes, sizeMaxBytes },
  );
}

export function tooShort(
  file: string,
  offsetBytes: number,
  lengthBytes: number,
  sizeBytes: number,
): CorruptionError {
  const message = `expected ${lengthBytes} bytes at this offset, but the object has ${sizeBytes} in total`;
  return new CorruptionError(message, { file, offsetBytes });
}
