/** Writes JSON that may be too large for one step of the main thread, or for the heap. */
import type { Work } from "./work.ts";

const PART_LENGTH = 64 * 1024;

/**
 * The bytes of `JSON.stringify(value)`, for plain data. `path` names the lists that may be long, each a member of the items of
 * the one before. It announces each part before it is made.
 */
export function* jsonParts(value: object, path: readonly string[]): Work<Buffer[]> {
  const parts: Buffer[] = [];
  let part = "";
  for (const text of textsOf(value, path)) {
    part += text;
    if (part.length < PART_LENGTH) continue;
    yield part.length;
    parts.push(Buffer.from(part));
    part = "";
  }
  parts.push(Buffer.from(part));
  return parts;
}

function* textsOf(value: object, [name, ...deeper]: readonly string[]): Iterable<string> {
  let before = "{";
  for (const [key, member] of Object.entries(value)) {
    if (member === undefined) continue;
    yield `${before}${JSON.stringify(key)}:`;
    before = ",";
    if (key !== name || !Array.isArray(member) || member.length === 0) {
      yield JSON.stringify(member);
      continue;
    }
    for (const [at, item] of (member as object[]).entries()) {
      yield at === 0 ? "[" : ",";
      if (deeper.length === 0) yield JSON.stringify(item);
      else yield* textsOf(item, deeper);
    }
    yield "]";
  }
  yield before === "{" ? "{}" : "}";
}
