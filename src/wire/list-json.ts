/** JSON arrays of label names or values, written and read in steps: there can be millions. */
import { Buffer } from "node:buffer";
import type { Work } from "../base/work.ts";

const STEP_BYTES = 32 * 1024;
const SEPARATOR = Buffer.from('","');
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
    if (from < items.length) yield;
  } while (from < items.length);
  return parts;
}

/** Undefined: `json` is not a compact array of strings, or not JSON. */
export function* parseListJson(json: Buffer): Work<string[] | undefined> {
  if (json[0] !== 0x5b || json.at(-1) !== LIST_END) return undefined;
  const items: string[] = [];
  for (let from = 1; from < json.length; ) {
    const comma = commaAfter(json, from + STEP_BYTES);
    const to = comma < 0 ? json.length - 1 : comma;
    const part = parseItems(json.toString("utf8", from, to));
    if (part === undefined) return undefined;
    for (const item of part) items.push(item);
    from = to + 1;
    yield;
  }
  return items;
}

/** A comma between two items. The last quote of `","` opens a string, unless a comma or the end of the array follows it. */
function commaAfter(json: Buffer, from: number): number {
  for (let at = json.indexOf(SEPARATOR, from); at >= 0; at = json.indexOf(SEPARATOR, at + 1)) {
    if (json[at + 3] !== COMMA && json[at + 3] !== LIST_END) return at + 1;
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
