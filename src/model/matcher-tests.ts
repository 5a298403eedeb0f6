import { OpError } from "../base/errors.ts";
import type { Work } from "../base/work.ts";
import type { CompiledMatcher } from "./compiled-matcher.ts";

/** Of so many matchers each may be tried on all values of its label, whatever their number. */
const FREE_MATCHERS = 10;
/** Beyond them, in plain comparisons. */
const TESTS_MAX = 1_000_000;
/** The regular expression engine takes as long as this many. */
const COSTLY_TEST = 5;

/** Characters that are tested in one step; a pattern that needs the engine may take a thousand times as long for each. */
const STEP_CHARACTERS = 16_384;
const COSTLY_STEP_CHARACTERS = 32;

/** Indices of the values that satisfy the matcher, or of those that do not. */
export function* matching(
  matcher: CompiledMatcher,
  values: readonly string[],
  isMatch: boolean,
): Work<number[]> {
  const stepCharacters = matcher.isCostly ? COSTLY_STEP_CHARACTERS : STEP_CHARACTERS;
  const found: number[] = [];
  let characters = 0;
  for (let i = 0; i < values.length; i++) {
    const value = values[i] as string;
    if (matcher.matches(value) === isMatch) found.push(i);
    characters += value.length + 1;
    if (characters < stepCharacters) continue;
    characters = 0;
    yield;
  }
  return found;
}

/** What it takes to find the series of one request: thousands of patterns, each tried on all values of a label, are refused. */
export class MatcherTests {
  readonly #matchers = new Set<CompiledMatcher>();
  #tests = 0;

  /** Before the matcher is tried on `values` more. Throws OpError "execution" if that is too much. */
  add(matcher: CompiledMatcher, values: number): void {
    this.#matchers.add(matcher);
    if (this.#matchers.size <= FREE_MATCHERS) return;
    this.#tests += values * (matcher.isCostly ? COSTLY_TEST : 1);
    if (this.#tests <= TESTS_MAX) return;
    throw new OpError("execution", "too many regular expressions for labels with so many values");
  }
}
