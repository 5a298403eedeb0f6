/** To a user's matcher, every series lacks the hidden labels. */
import { compileMatcher } from "./compiled-matcher.ts";
import { isHiddenLabel } from "./hidden-labels.ts";
import { METRIC_NAME } from "./labels.ts";
import type { Matcher } from "./matchers.ts";

const EVERY_SERIES: Matcher = { name: METRIC_NAME, type: "!=", value: "" };

export const NO_SERIES: readonly Matcher[] = [EVERY_SERIES, { ...EVERY_SERIES, type: "=" }];

/** Returns undefined if the matchers ask for a value of a hidden label. */
export function visibleMatchers(matchers: readonly Matcher[]): readonly Matcher[] | undefined {
  const hidden = matchers.filter(({ name }) => isHiddenLabel(name));
  if (hidden.length === 0) return matchers;
  if (!hidden.every((matcher) => compileMatcher(matcher).matches(""))) return undefined;
  const others = matchers.filter(({ name }) => !isHiddenLabel(name));
  return others.length === 0 ? [EVERY_SERIES] : others;
}

/** Returns undefined if no selector is left, because an empty list would ask for everything. */
export function visibleRequest<
  Request extends { readonly matcherSets: readonly (readonly Matcher[])[] },
>(request: Request): Request | undefined {
  if (request.matcherSets.length === 0) return request;
  const matcherSets = request.matcherSets.map(visibleMatchers).filter((set) => set !== undefined);
  return matcherSets.length === 0 ? undefined : { ...request, matcherSets };
}
