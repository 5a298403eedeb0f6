/** Copies one object between buckets in pieces, and reads it back. */
import { crc32 } from "node:zlib";
import type { ByteSource } from "../../../../base/byte-source.ts";
import type { Bucket } from "../../../../objstore/bucket.ts";
import { objectSource } from "../../../../objstore/object-source.ts";
import { CommandError } from "../../../command.ts";

/** A directory is written in smaller pieces, each of which would otherwise be a request to the source. */
const PIECE_BYTES = 8 << 20;

export interface Buckets {
  readonly from: Bucket;
  readonly to: Bucket;
}

/** Throws if the copy differs from what was read. */
export async function transfer(to: Bucket, key: string, source: ByteSource): Promise<void> {
  const { name, sizeBytes } = source;
  const pieces: { offset: number; length: number; checksum: number }[] = [];
  let last: { offset: number; bytes: Uint8Array } = { offset: 0, bytes: new Uint8Array(0) };
  // Backends choose their own parts, and read several at once or one again.
  const read = async (offset: number, length: number): Promise<Uint8Array> => {
    const start = offset - last.offset;
    if (start >= 0 && start + length <= last.bytes.length)
      return last.bytes.subarray(start, start + length);
    const ahead = Math.min(PIECE_BYTES, sizeBytes - offset);
    const bytes = await source.read(offset, Math.max(length, ahead));
    pieces.push({ offset, length: bytes.length, checksum: crc32(bytes) });
    last = { offset, bytes };
    return bytes.subarray(0, length);
  };
  await to.put(key, { name, sizeBytes, read });
  let isIntact = (await to.attributes(key))?.sizeBytes === sizeBytes;
  const copy = objectSource(to, key, sizeBytes);
  for (const { offset, length, checksum } of pieces)
    isIntact &&= crc32(await copy.read(offset, length)) === checksum;
  if (isIntact) return;
  throw new CommandError(`${to.name} did not store ${key} as it was sent; run the command again`);
}

export async function areEqual(a: ByteSource, b: ByteSource): Promise<boolean> {
  if (a.sizeBytes !== b.sizeBytes) return false;
  for (let offset = 0; offset < a.sizeBytes; offset += PIECE_BYTES) {
    const length = Math.min(PIECE_BYTES, a.sizeBytes - offset);
    const [left, right] = await Promise.all([a.read(offset, length), b.read(offset, length)]);
    if (Buffer.compare(left, right) !== 0) return false;
  }
  return true;
}
