import type { Layout } from "../../base/own-files.ts";

/** Names of the files of a block, relative to its directory. */
export const META_FILE = "meta.json";
export const INDEX_FILE = "index";
export const CHUNKS_DIRECTORY = "chunks";
export const TOMBSTONES_FILE = "tombstones";

/** The files of a block, and the temporary ones of their atomic writes. */
export const BLOCK_LAYOUT: Layout = [
  { name: /^(?:index|(?:meta\.json|tombstones)(?:\.tmp)?)$/ },
  { name: /^chunks$/, inside: [{ name: /^\d{6,}$/ }] },
];

/** "chunks/000001": segments are counted from 1. */
export function segmentFile(segment: number): string {
  return `${CHUNKS_DIRECTORY}/${String(segment).padStart(6, "0")}`;
}

/** Magic numbers and versions: https://github.com/prometheus/prometheus/tree/main/tsdb/docs/format */
export const INDEX_MAGIC = 0xbaaad700;
export const INDEX_VERSION = 2;
export const CHUNKS_MAGIC = 0x85bd40dd;
export const CHUNKS_VERSION = 1;
export const TOMBSTONES_MAGIC = 0x0130ba30;
export const TOMBSTONES_VERSION = 1;

/** A chunk is named by its segment's number less one and its place in it: number * 2^32 + offset. */
export const SEGMENT_REFS = 2 ** 32;
/** Series entries begin at multiples of this, and are named by the multiple. */
export const SERIES_ALIGNMENT = 16;
