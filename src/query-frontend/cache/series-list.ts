/**
 * The answer of `series`, taken apart into series and put together again. Each stays the text that it is.
 *
 *     [{"__name__":"up","job":"a"},{"__name__":"up","job":"b"}]
 *      ╰────────── text ─────────╯
 */
import { Buffer } from "node:buffer";
import { sortedByLabels } from "../split/labels-text.ts";

/** Braces may stand in labels, too. */
const OBJECT = /\{(?:"[^"\\]*(?:\\.[^"\\]*)*"[:,]?)*\}/g;

/** A character is a byte, as in matrix-text.ts. */
export function readSeriesList(json: Uint8Array): string[] {
  return (
    Buffer.from(json.buffer, json.byteOffset, json.length).toString("latin1").match(OBJECT) ?? []
  );
}

export function writeSeriesList(texts: readonly string[]): Buffer {
  return Buffer.from(`[${texts.join(",")}]`, "latin1");
}

/** Lists in the order of labels, as one. */
export function joinSeriesLists(lists: readonly (readonly string[])[]): string[] {
  const longestFirst = lists.toSorted((left, right) => right.length - left.length);
  const all = [...new Set(longestFirst.flat())];
  // Mostly the others have nothing that the longest does not have.
  return all.length === longestFirst[0]?.length ? all : sortedByLabels(all, (text) => text);
}
