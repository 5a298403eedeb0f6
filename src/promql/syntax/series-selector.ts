import { OpError } from "../../base/errors.ts";
import { compileMatcher } from "../../model/compiled-matcher.ts";
import type { Matcher } from "../../model/matchers.ts";
import type { VectorSelector } from "./ast.ts";
import { parseSelector } from "./parser.ts";

/**
 * The matchers of a text that selects series and nothing else: `match[]` parameters, rules of retention. `refuse` makes the error
 * of the caller out of what is wrong with it, in Prometheus' words.
 */
export function parseSeriesSelector(
  selector: string,
  refuse: (reason: string) => Error = (reason) => new OpError("bad-data", reason),
): Matcher[] {
  const matchers = parseAnySelector(selector, refuse);
  if (matchers.every((matcher) => compileMatcher(matcher).matchesEmpty)) {
    throw refuse("match[] must contain at least one non-empty matcher");
  }
  return matchers;
}

/** Also one whose matchers all match the empty value. */
export function parseAnySelector(selector: string, refuse: (reason: string) => Error): Matcher[] {
  return parsed(selector, refuse).matchers.map(({ type, name, value }) => ({ type, name, value }));
}

function parsed(selector: string, refuse: (reason: string) => Error): VectorSelector {
  try {
    return parseSelector(selector);
  } catch (error) {
    if (error instanceof OpError && error.code === "bad-data") throw refuse(error.message);
    throw error;
  }
}
