import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { compileMatcher } from "../../model/compiled-matcher.ts";
import { MatcherLimits } from "../../model/matcher-limits.ts";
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

/** The `match[]` parameters of a request. One selector can take a tenth of a second, and there can be thousands. */
export function* parseSelectors(
  selectors: Iterable<string>,
  refuse: (reason: string) => Error,
  parse = parseSeriesSelector as typeof parseAnySelector,
): Work<Matcher[][]> {
  const limits = new MatcherLimits();
  const sets: Matcher[][] = [];
  for (const selector of selectors) {
    const matchers = parse(selector, refuse);
    limits.add(matchers);
    sets.push(matchers);
    yield;
  }
  return sets;
}

function parsed(selector: string, refuse: (reason: string) => Error): VectorSelector {
  try {
    return parseSelector(selector);
  } catch (error) {
    if (error instanceof OpError && error.code === "bad-data") throw refuse(error.message);
    throw error;
  }
}
