/** Limits on the selectors of one request together. */
import { OpError } from "../base/errors.ts";
import { isRegexNeeded, REGEX_SIZE_MAX } from "./compiled-matcher.ts";
import type { Matcher } from "./matchers.ts";
import { PATTERN_COST, patternSize } from "./pattern-size.ts";

export const MATCHERS_MAX = 30_000;
/** Of `patternSize`: some thousands of ordinary patterns. */
export const PATTERNS_SIZE_MAX = 4 * REGEX_SIZE_MAX;

export class MatcherLimits {
  #count = 0;
  #patternsSize = 0;

  /** Throws OpError "bad-data". */
  add(matchers: readonly Matcher[]): void {
    this.#count += matchers.length;
    checkMatcherCount(this.#count);
    for (const { type, value } of matchers) {
      if ((type !== "=~" && type !== "!~") || !isRegexNeeded(value)) continue;
      this.#patternsSize += patternSize(value) + PATTERN_COST;
      if (this.#patternsSize <= PATTERNS_SIZE_MAX) continue;
      const message = "the regular expressions of the request are too large or too many";
      throw new OpError("bad-data", message);
    }
  }
}

export function checkMatcherCount(count: number): void {
  if (count > MATCHERS_MAX)
    throw new OpError("bad-data", `the request has more than ${MATCHERS_MAX} matchers`);
}
