/** Reads the JSON of stored alerts one alert at a time, since a group may have tens of megabytes of them. */
import type { Work } from "../../base/work.ts";

const STEP_BYTES = 64 * 1024;
const [QUOTE, BACKSLASH, OPEN, CLOSE] = Buffer.from('"\\{}');
/** In braces: the state, a rule, and an alert or a label of the rule. */
const ITEM_DEPTH = 3;

/** Parses the items of the rules' lists one by one. Returns the rest of the JSON, in which each item is replaced by its index. */
export function* parseItems(bytes: Uint8Array, onItem: (item: unknown) => void): Work<unknown> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  let [rest, from, count, depth, isInString] = ["", 0, 0, 0, false];
  for (let at = 0, pauseAt = STEP_BYTES; at < buffer.length; at++) {
    const byte = buffer[at];
    if (isInString) {
      if (byte === BACKSLASH) at++;
      else isInString = byte !== QUOTE;
    } else if (byte === QUOTE) isInString = true;
    else if (byte === OPEN && ++depth === ITEM_DEPTH) {
      rest += `${buffer.toString("utf8", from, at)}${count++}`;
      from = at;
    } else if (byte === CLOSE && depth-- === ITEM_DEPTH) {
      onItem(JSON.parse(buffer.toString("utf8", from, at + 1)));
      from = at + 1;
      if (at < pauseAt) continue;
      pauseAt = at + STEP_BYTES;
      yield;
    }
  }
  return JSON.parse(rest + buffer.toString("utf8", from));
}
