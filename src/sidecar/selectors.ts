/** Matchers and label names as the HTTP API of Prometheus 2 and 3 takes them. */
import { compileMatcher } from "../model/compiled-matcher.ts";
import type { Matcher } from "../model/matchers.ts";
import { quoteGo } from "../promql/syntax/go-text.ts";

type MatcherSets = readonly (readonly Matcher[])[];

const EVERY_SERIES: Matcher = { type: "=~", name: "__name__", value: ".+" };

/** The only names that Prometheus 2 knows. */
export function isClassicName(name: string): boolean {
  return /^[a-zA-Z_]\w*$/.test(name);
}

/** Prometheus refuses a selector that the empty label set satisfies, as one may once its external labels are taken out. */
export function withNonEmptyMatcher(matchers: readonly Matcher[]): readonly Matcher[] {
  return matchers.every(matchesEmpty) ? [...matchers, EVERY_SERIES] : matchers;
}

function matchesEmpty(matcher: Matcher): boolean {
  try {
    return compileMatcher(matcher).matchesEmpty;
  } catch {
    // A pattern that is too large to compile here is left for Prometheus to judge.
    return false;
  }
}

/** Decides the matchers on labels that no series has. Sets that cannot match are left out. */
export function withoutAbsent(sets: MatcherSets, isAbsent: (name: string) => boolean): MatcherSets {
  return sets
    .filter((matchers) =>
      matchers.every((matcher) => !isAbsent(matcher.name) || compileMatcher(matcher).matchesEmpty),
    )
    .map((matchers) => matchers.filter(({ name }) => !isAbsent(name)));
}

export function selectorOf(matchers: readonly Matcher[]): string {
  return exactSelectorOf(withNonEmptyMatcher(matchers));
}

export function exactSelectorOf(matchers: readonly Matcher[]): string {
  const conditions = matchers.map(
    ({ type, name, value }) =>
      `${isClassicName(name) ? name : quoteGo(name)}${type}${quoteGo(value)}`,
  );
  return `{${conditions.join(",")}}`;
}

/** For `/label/NAME/values`, in Prometheus' value encoding: a slash cannot be percent-encoded there. */
export function pathName(name: string): string {
  if (isClassicName(name)) return name;
  const escaped = name.replace(/[^a-zA-Z]/gu, (character) =>
    character === "_" ? "__" : `_${character.codePointAt(0)?.toString(16)}_`,
  );
  return `U__${escaped}`;
}
