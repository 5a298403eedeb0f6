import { TABLE_ENTRY_BYTES, TABLE_LENGTH } from "../layout/chunks.ts";
import * as Layout from "../layout/program.ts";

/** A program reads the chunks of some rows from this (layout/program.ts). */
export interface RowBlock {
  readonly words: Uint32Array;
  /** The table's offsets place these bytes behind `words`. */
  readonly closed: Uint8Array;
  /** A cache has those bytes too. */
  readonly isShared?: boolean;
}

/** Closed chunks never change, so a later block may take them from here. */
export interface ClosedChunks {
  /** The chunks are in the order of a block's table. */
  readonly files: Uint32Array;
  readonly offsets: Uint32Array;
  /** These say where each chunk is in `data`. */
  readonly starts: Uint32Array;
  readonly data: Uint8Array;
}

const ENTRY_WORDS = TABLE_ENTRY_BYTES / 4;
const FILE = Layout.TABLE_FILE / 4;
const NO_BYTES = new Uint8Array(0);

/** `field` is one of the layout's. */
export function blockField(words: Uint32Array, field: number): number {
  return words[field >>> 2]!;
}

export function closedRanges(
  words: Uint32Array,
): Record<"files" | "offsets" | "lengths", Uint32Array> {
  const count = blockField(words, Layout.BLOCK_CLOSED_CHUNKS);
  const files = new Uint32Array(count);
  const offsets = new Uint32Array(count);
  const lengths = new Uint32Array(count);
  for (let at = blockField(words, Layout.BLOCK_TABLE) / 4, i = 0; i < count; at += ENTRY_WORDS) {
    if (words[at + FILE] === 0) continue;
    files[i] = words[at + FILE]!;
    offsets[i] = words[at]!;
    lengths[i++] = words[at + TABLE_LENGTH / 4]!;
  }
  return { files, offsets, lengths };
}

/** Points the table of a head's block at its closed chunks. If one is missing, it changes nothing and returns undefined. */
export function withClosedChunks(
  words: Uint32Array,
  closed: ClosedChunks | undefined,
): RowBlock | undefined {
  if (blockField(words, Layout.BLOCK_CLOSED_CHUNKS) === 0) return { words, closed: NO_BYTES };
  if (closed === undefined || !locate(words, closed, false)) return undefined;
  locate(words, closed, true);
  return { words, closed: closed.data };
}

/** A range that has moved on has some of the known chunks, in the same order. */
function locate(words: Uint32Array, closed: ClosedChunks, writes: boolean): boolean {
  const { files, offsets, starts } = closed;
  const first = blockField(words, Layout.BLOCK_TABLE) / 4;
  const end = first + ENTRY_WORDS * blockField(words, Layout.BLOCK_CHUNKS);
  for (let at = first, known = 0; at < end; at += ENTRY_WORDS) {
    const file = words[at + FILE]!;
    if (file === 0) continue;
    while (known < files.length && (offsets[known] !== words[at] || files[known] !== file)) known++;
    if (known === files.length) return false;
    if (writes) words[at] = words.byteLength + starts[known]!;
  }
  return true;
}
