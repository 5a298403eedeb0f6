/** A tenant's deletions are compiled and kept together, so together they get the limits of one request. */
import { OpError } from "../../base/errors.ts";
import { finish } from "../../base/work.ts";
import { MATCHERS_MAX, PATTERNS_SIZE_MAX } from "../../model/matcher-limits.ts";
import { parseAnySelector, parseSelectors } from "../../promql/syntax/series-selector.ts";
import type { SeriesDeletion } from "./series-deletions.ts";

export const SELECTORS_LENGTH_MAX = 2 ** 20;

export const SELECTOR_LIMITS_TEXT = `${SELECTORS_LENGTH_MAX} characters, ${MATCHERS_MAX} matchers or regular expressions of ${PATTERNS_SIZE_MAX} instructions`;

/** Each of the deletions must be valid by itself. */
export function areWithinSelectorLimits(deletions: readonly SeriesDeletion[]): boolean {
  const texts = deletions.flatMap(({ selectors }) => selectors);
  if (texts.reduce((sum, { length }) => sum + length, 0) > SELECTORS_LENGTH_MAX) return false;
  try {
    finish(parseSelectors(texts, (why) => new OpError("bad-data", why), parseAnySelector));
    return true;
  } catch (error) {
    if (error instanceof OpError && error.code === "bad-data") return false;
    throw error;
  }
}
