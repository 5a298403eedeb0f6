import type { ByteSource } from "../../base/byte-source.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import { SectionReader } from "./section-reader.ts";

const PIECE_BYTES = 1024 * 1024;
/** No text is so long. What claims to be is damaged, and memory is not given for it. */
const PIECE_BYTES_MAX = 64 * 1024 * 1024;

/** Entries of a section: their number, and where the first begins and the last ends in the file. */
export interface Section {
  readonly count: number;
  readonly begin: number;
  readonly end: number;
}

/**
 * Goes through a section (u32 length, u32 count, entries, CRC-32C) in pieces and checks its sums. `entryEnd` finds where the entry at `at`
 * ends in the piece, or gives -1 if that is behind the piece; `pieceAt` is where the piece stands in the file.
 */
export async function scanSection(
  source: ByteSource,
  { sectionAt, endMax, what }: { sectionAt: number; endMax: number; what: string },
  entryEnd: (piece: Uint8Array, at: number, pieceAt: number) => number,
  signal?: AbortSignal,
): Promise<Section> {
  const head = new SectionReader(await source.read(sectionAt, 8, signal), source.name, sectionAt);
  const end = sectionAt + 4 + head.uint32();
  const count = head.uint32();
  if (end + 4 > endMax || end < sectionAt + 8) head.fail(`the length of ${what} is wrong`, 0);
  const section = { count, begin: sectionAt + 8, end };
  let crc = crc32c(head.bytes.subarray(4));
  let seen = 0;
  let pieceBytes = PIECE_BYTES;
  for (let at = section.begin; at < end;) {
    const piece = await source.read(at, Math.min(pieceBytes, end - at), signal);
    let done = 0;
    while (done < piece.length) {
      const next = entryEnd(piece, done, at);
      if (next < 0) break;
      done = next;
      seen++;
    }
    if (done === 0 && (at + piece.length === end || piece.length >= PIECE_BYTES_MAX)) {
      new SectionReader(piece, source.name, at).fail(`an entry of ${what} is truncated`);
    }
    // An entry longer than the piece: try with more.
    pieceBytes = done === 0 ? 2 * pieceBytes : PIECE_BYTES;
    crc = crc32c(piece.subarray(0, done), crc);
    at += done;
  }
  const tail = new SectionReader(await source.read(end, 4, signal), source.name, end);
  if (tail.uint32() !== crc) tail.fail(`the checksum of ${what} is wrong`, 0);
  if (seen !== count) tail.fail(`${what} has ${seen} entries and says ${count}`, 0);
  return section;
}

/** Behind the text (uvarint length, bytes) at `at`; -1: it ends behind the piece. */
export function textEnd(piece: Uint8Array, at: number): number {
  let length = 0;
  let scale = 1;
  for (let next = at; next < piece.length && scale < 2 ** 35; next++) {
    const byte = piece[next] as number;
    length += (byte & 127) * scale;
    if (byte < 128) return next + 1 + length <= piece.length ? next + 1 + length : -1;
    scale *= 128;
  }
  return -1;
}
