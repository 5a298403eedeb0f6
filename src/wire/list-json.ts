/** JSON arrays of label names or values, written and read in steps: there can be millions. */
import { Buffer } from "node:buffer";
import type { Work } from "../base/work.ts";

const STEP_BYTES = 32 * 1024;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const LIST_END = 0x5d;

/** Consecutive parts of the array. */
export function* listJson(items: readonly string[]): Work<Buffer[]> {
  const parts: Buffer[] = [];
  let from = 0;
  do {
    let to = from;
    for (let size = 0; to < items.length && size < STEP_BYTES; to++) {
      size += (items[to] as string).length + 8;
    }
    const part = Buffer.from(JSON.stringify(items.slice(from, to)));
    if (from > 0) part[0] = COMMA;
    parts.push(to < items.length ? part.subarray(0, -1) : part);
    from = to;
    if (from < items.length) yield part.length;
  } while (from < items.length);
  return parts;
}

/** Undefined: `json` is not a compact array of strings, or not JSON. */
export function* parseListJson(json: Buffer): Work<string[] | undefined> {
  if (json[0] !== 0x5b || json.at(-1) !== LIST_END) return undefined;
  const items: string[] = [];
  for (let from = 1; from < json.length;) {
    const comma = stepEnd(json, from);
    const to = comma < 0 ? json.length - 1 : comma;
    const part = parseItems(json.toString("utf8", from, to));
    if (part === undefined || (part.length === 0 && from > 1)) return undefined;
    for (const item of part) items.push(item);
    from = to + 1;
    yield;
  }
  return items;
}

/** The first comma between two items that is a step away from the item at `from`, or -1. */
function stepEnd(json: Buffer, from: number): number {
  if (json.length - from <= STEP_BYTES) return -1;
  let isInString = false;
  for (let at = from; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH) at++;
    else if (byte === COMMA && !isInString && at - from >= STEP_BYTES) return at;
  }
  return -1;
}

function parseItems(text: string): string[] | undefined {
  try {
    const items = JSON.parse(`[${text}]`) as unknown[];
    return items.every((item) => typeof item === "string") ? items : undefined;
  } catch {
    return undefined;
  }
}
