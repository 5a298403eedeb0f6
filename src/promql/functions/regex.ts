import { LRUCache } from "lru-cache";
import { RE2JS } from "re2js";
import { isRegexNeeded, REGEX_SIZE_MAX } from "../../model/compiled-matcher.ts";
import { PATTERN_COST, patternSize } from "../../model/pattern-size.ts";

/** What the regular expressions of one query cost: those that need the engine, in the measure of `patternSize`. */
export class RegexBudget {
  #left = REGEX_SIZE_MAX;

  /** undefined if the pattern is right and there is room for it, else what is wrong with it, in Go's words. */
  problem(pattern: string): string | undefined {
    if (!isRegexNeeded(pattern)) return undefined;
    this.#left -= patternSize(pattern) + PATTERN_COST;
    return this.#left < 0 ? "regular expressions are too large or too many" : regexProblem(pattern);
  }
}

/** Patterns that are right. Dashboards ask the same again and again, and trying one takes longer than all else that a parser does. */
const right = new LRUCache<string, true>({ max: 500 });
const KEPT_CHARACTERS_MAX = 500;

function regexProblem(pattern: string): string | undefined {
  if (right.has(pattern)) return undefined;
  try {
    // By itself: `a)(b` would be right between the brackets of the anchored one.
    RE2JS.compile(pattern);
    if (pattern.length <= KEPT_CHARACTERS_MAX) right.set(pattern, true);
    return undefined;
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    return text.startsWith("error parsing regexp") ? text : `error parsing regexp: ${text}`;
  }
}
