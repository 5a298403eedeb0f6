/** Splits and merges `series` results without re-encoding the JSON object of each series. */
import { Buffer } from "node:buffer";
import { finish } from "../../base/work.ts";
import { sortedByLabels } from "../split/labels-text.ts";

/** Labels may contain braces. */
const OBJECT = /\{(?:"[^"\\]*(?:\\.[^"\\]*)*"[:,]?)*\}/g;

/** Latin-1, one character per byte, as in matrix-text.ts. */
export function readSeriesList(json: Uint8Array): string[] {
  return (
    Buffer.from(json.buffer, json.byteOffset, json.length).toString("latin1").match(OBJECT) ?? []
  );
}

export function writeSeriesList(texts: readonly string[]): Buffer {
  return Buffer.from(`[${texts.join(",")}]`, "latin1");
}

/** Merges lists that are sorted by labels. */
export function joinSeriesLists(lists: readonly (readonly string[])[]): string[] {
  const longestFirst = lists.toSorted((left, right) => right.length - left.length);
  const all = [...new Set(longestFirst.flat())];
  // Usually the longest list contains the others, and needs no sort.
  return all.length === longestFirst[0]?.length ? all : finish(sortedByLabels(all, (text) => text));
}
