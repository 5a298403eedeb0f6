import type { Work } from "../base/work.ts";

const HEAD = '{"status":"success","data":[';
const STEP_CHARACTERS = 32 * 1024;

/** The `data` of a Prometheus response, a list that `read` gets in parts. JSON in another layout is one part. Throws if malformed. */
export function* readResponseList<Item>(
  text: string,
  read: (part: unknown) => readonly Item[],
): Work<Item[]> {
  if (!text.startsWith(HEAD)) return [...read((JSON.parse(text) as { data?: unknown }).data)];
  const items: Item[] = [];
  for (let from = HEAD.length; ;) {
    const to = partEnd(text, from);
    const part = read(JSON.parse(`[${text.slice(from, to)}]`));
    if (part.length === 0 && from > HEAD.length) throw new SyntaxError("a list ends with a comma");
    for (const item of part) items.push(item);
    if (text[to] !== ",") {
      JSON.parse(HEAD + text.slice(to));
      return items;
    }
    from = to + 1;
    yield;
  }
}

/** The end of the list, or the first comma between items that is a step away from `from`. */
function partEnd(text: string, from: number): number {
  let depth = 0;
  let isInString = false;
  for (let at = from; at < text.length; at++) {
    const char = text[at];
    if (char === '"') isInString = !isInString;
    else if (char === "\\") at++;
    else if (isInString) continue;
    else if (char === "{" || char === "[") depth++;
    else if (char === "}" || char === "]") depth--;
    if (depth < 0) return at;
    if (char === "," && !isInString && depth === 0 && at - from >= STEP_CHARACTERS) return at;
  }
  return text.length;
}
