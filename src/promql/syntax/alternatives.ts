/** A filter with alternatives, as VictoriaMetrics writes it: `{a="1", b="2" or c="3"}`. */
import type { Matcher } from "../../model/matchers.ts";
import { parseAnySelector } from "./series-selector.ts";

/** It finds comments and strings. Only `or` right after a string separates, so a label may have that name. */
const TOKEN = /#.*|(?:"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?|`[^`]*`?)(?<or>\s*or\b)?/gi;

/** Yields the matchers of each alternative. A metric name before the braces belongs to all of them. */
export function* parseAlternatives(
  text: string,
  refuse: (reason: string) => Error,
): Generator<Matcher[]> {
  const open = text.indexOf("{");
  const parse = (rest: string): Matcher[] => {
    const matchers = parseAnySelector(text.slice(0, open + 1) + rest, refuse);
    // An empty alternative would permit every series.
    if (parseAnySelector(`{${rest}`, refuse).length === 0)
      throw refuse('expected a matcher after "or"');
    return matchers;
  };
  let start = open + 1;
  for (const { 0: token, index, groups } of text.matchAll(TOKEN)) {
    if (groups?.["or"] === undefined) continue;
    const end = index + token.length;
    yield parse(`${text.slice(start, end - "or".length)}}`);
    start = end;
  }
  yield start === open + 1 ? parseAnySelector(text, refuse) : parse(text.slice(start));
}
