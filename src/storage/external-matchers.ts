/** Translates matchers for a store whose series get external labels only when they are read (external-labels.ts). */

import { OpError } from "../base/errors.ts";
import { compileMatcher } from "../model/compiled-matcher.ts";
import { type Matcher, quoteRegex } from "../model/matchers.ts";
import type { MatchRequest } from "./queryable.ts";

export type LabelRecord = Readonly<Record<string, string>>;

/** Whether a stored series can have a label of this name. */
export type MayStore = (name: string) => boolean;

/** Each is a read of the store, and each external label can double them. */
const ALTERNATIVES_MAX = 64;

/** The external label's value, if there is one. `constructor` is a label name too. */
export function valueIn(external: LabelRecord, name: string): string | undefined {
  return (Object.hasOwn(external, name) && external[name]) || undefined;
}

/**
 * Sets of matchers for the stored labels, which together select the same series as `matchers` do with the external labels. No series
 * matches two of the sets. There are none if the external labels exclude every series.
 */
export function storedMatcherSets(
  matchers: readonly Matcher[],
  external: LabelRecord,
  mayStore: MayStore = () => true,
): Matcher[][] {
  let sets = [matchers.filter(({ name }) => valueIn(external, name) === undefined)];
  for (const [name, group] of Map.groupBy(matchers, (matcher) => matcher.name)) {
    const value = valueIn(external, name);
    if (value === undefined) continue;
    const isMatch = group.every((matcher) => compileMatcher(matcher).matches(value));
    if (!mayStore(name)) {
      if (isMatch) continue;
      return [];
    }
    const alternatives = alternativesOf(name, group, isMatch);
    sets = sets.flatMap((set) => alternatives.map((more) => set.concat(more)));
    if (sets.length <= ALTERNATIVES_MAX) continue;
    throw new OpError(
      "bad-data",
      `a selector may have !~ matchers that exclude the empty value on at most ${Math.log2(ALTERNATIVES_MAX)} external labels; write them with =~`,
    );
  }
  return sets;
}

/** `isMatch`: the external value satisfies the group, so series without the label are wanted. */
function alternativesOf(name: string, group: Matcher[], isMatch: boolean): Matcher[][] {
  const matchesEmpty = (matcher: Matcher): boolean => compileMatcher(matcher).matchesEmpty;
  if (!isMatch)
    return [group.every(matchesEmpty) ? [...group, { type: "!=", name, value: "" }] : group];
  // RE2 cannot take the empty value out of a pattern.
  if (group.some((matcher) => matcher.type === "!~" && !matchesEmpty(matcher)))
    return [group, [{ type: "=", name, value: "" }]];
  return [group.flatMap((matcher) => (matchesEmpty(matcher) ? matcher : orAbsent(matcher)))];
}

function orAbsent({ type, name, value }: Matcher): Matcher[] {
  if (type === "!=") return [];
  return [{ type: "=~", name, value: `|${type === "=" ? quoteRegex(value) : value}` }];
}

/** The request for the stored labels; undefined if the external labels exclude every series. */
export function storedRequest<Request extends MatchRequest>(
  request: Request,
  external: LabelRecord,
  mayStore?: MayStore,
): Request | undefined {
  if (request.matcherSets.length === 0) return request;
  const matcherSets = request.matcherSets.flatMap((matchers) =>
    storedMatcherSets(matchers, external, mayStore),
  );
  return matcherSets.length === 0 ? undefined : { ...request, matcherSets };
}
