/**
 * A results cache entry: the extents of one query in one interval (docs/internals/formats/results-entry.md).
 *
 *     0  2  magic "MR"        2  1  version            3  1  zero
 *     4  4  length of the list, little-endian
 *     8     list of extents, JSON, then their matrices in order, each compressed with Zstandard
 *
 * External caches add a checksum (src/cache/entry-frame.ts).
 */

import { Buffer } from "node:buffer";
import { promisify } from "node:util";
import { constants, zstdCompress, zstdDecompress } from "node:zlib";
import { freeLargeBytes } from "../../base/free-bytes.ts";
import { perform, type RequestBudget } from "../../base/work.ts";
import { type MatrixText, readMatrix, writeMatrix } from "../split/matrix-text.ts";
import type { Extent } from "./extents.ts";
import type { Validation } from "./validity.ts";

export interface StoredExtent extends Extent, Validation {
  readonly infos: readonly string[];
  /** See KnownExtent for this field and the next. */
  readonly infosOf: Extent;
  readonly provisionalSinceMs?: number | undefined;
  readonly body: CompressedMatrix;
}

export interface CompressedMatrix {
  readonly bytes: Uint8Array;
  /** Uncompressed size. */
  readonly textBytes: number;
  readonly hasHistograms?: true;
}

/** An extent in the JSON list, with the sizes of its body. */
interface Listed extends Omit<StoredExtent, "body">, Omit<CompressedMatrix, "bytes"> {
  readonly bytes: number;
}

const MAGIC = [0x4d, 0x52] as const;
const VERSION = 2;
/** A miss for release 06bb0de, which may share the cache and would misread histograms. */
const VERSION_WITH_HISTOGRAMS = 3;
const HEADER_BYTES = 8;

export function encodeExtents(extents: readonly StoredExtent[]): Uint8Array {
  const list = extents.map(({ body: { bytes, ...body }, ...extent }): Listed => {
    return { ...extent, bytes: bytes.length, ...body };
  });
  const listBytes = Buffer.from(JSON.stringify(list));
  const header = Buffer.alloc(HEADER_BYTES);
  const hasHistograms = list.some((listed) => listed.hasHistograms);
  header.set([...MAGIC, hasHistograms ? VERSION_WITH_HISTOGRAMS : VERSION]);
  header.writeUInt32LE(listBytes.length, 4);
  return Buffer.concat([header, listBytes, ...extents.map(({ body }) => body.bytes)]);
}

/** Empty for another version. Throws if corrupt. */
export function decodeExtents(entry: Uint8Array): StoredExtent[] {
  const bytes = Buffer.from(entry.buffer, entry.byteOffset, entry.byteLength);
  const isKnownVersion = bytes[2] === VERSION || bytes[2] === VERSION_WITH_HISTOGRAMS;
  const isKnown = bytes[0] === MAGIC[0] && bytes[1] === MAGIC[1] && isKnownVersion;
  if (!isKnown || bytes.length < HEADER_BYTES) return [];
  let at = HEADER_BYTES + bytes.readUInt32LE(4);
  const list = JSON.parse(bytes.toString("utf8", HEADER_BYTES, at)) as readonly Listed[];
  return list.map(({ bytes: length, textBytes, hasHistograms, ...extent }) => {
    const body = {
      bytes: bytes.subarray(at, at + length),
      textBytes,
      ...(hasHistograms && { hasHistograms }),
    };
    at += length;
    return { ...extent, body };
  });
}

export async function compressMatrix(
  matrix: MatrixText,
  budget?: RequestBudget,
): Promise<CompressedMatrix> {
  const text = await perform(writeMatrix(matrix), budget);
  const options = { ...inOneGo(text.length), params: QUICKLY };
  const bytes = await promisify(zstdCompress)(text, options);
  const hasHistograms = matrix.some(({ histograms }) => histograms.length > 0);
  const textBytes = text.length;
  freeLargeBytes([text]);
  return { bytes, textBytes, ...(hasHistograms && { hasHistograms }) };
}

/** Rejects if corrupt. */
export async function decompressMatrix(
  { bytes, textBytes }: CompressedMatrix,
  budget?: RequestBudget,
): Promise<MatrixText> {
  const options = { ...inOneGo(textBytes), maxOutputLength: Math.max(1, textBytes) };
  return await perform(readMatrix(await promisify(zstdDecompress)(bytes, options)), budget);
}

/** Avoids a thread pool round trip per 16 KiB. */
function inOneGo(sizeBytes: number): { readonly chunkSize: number } {
  return { chunkSize: Math.max(CHUNK_MIN_BYTES, sizeBytes + 1) };
}

const CHUNK_MIN_BYTES = 1024;
const QUICKLY = { [constants.ZSTD_c_compressionLevel]: 1 };
