/** Which series a request may see (docs/internals/decisions/0041-label-policies.md). */
import { OpError } from "../base/errors.ts";
import { compileMatcher } from "./compiled-matcher.ts";
import { checkMatcherCount } from "./matcher-limits.ts";
import { type Matcher, quoteRegex } from "./matchers.ts";
import { visibleMatchers } from "./visible-matchers.ts";

/** A series must match one of them. */
export type Selectors = readonly (readonly Matcher[])[];

/** A series must pass every entry, so adding one can only narrow the policy. */
export type LabelPolicy = readonly Selectors[];

/** Names the tenant in federated results and in a policy's selectors. */
export const TENANT_LABEL = "__tenant_id__";

/** For one tenant, after the entries are combined. Each is one more read of every selector in a query. */
export const POLICY_SELECTORS_MAX = 100;

/** The selectors of a tenant's permitted series. Undefined: all are. Empty: none is. Throws OpError "bad-data" if they are too many. */
export function permittedSelectors(
  policy: LabelPolicy | undefined,
  tenant: string,
): Selectors | undefined {
  let permitted: Selectors | undefined;
  for (const entry of policy ?? []) {
    const own = entry
      .filter((matchers) => isFor(matchers, tenant))
      .map((matchers) => visibleMatchers(withoutTenant(matchers)))
      .filter((matchers) => matchers !== undefined);
    if (own.some((matchers) => matchers.length === 0)) continue;
    if (own.length * (permitted?.length ?? 1) > POLICY_SELECTORS_MAX) {
      const message = `the label policy has more than ${POLICY_SELECTORS_MAX} selectors for the tenant "${tenant}"; join some with a regular expression`;
      throw new OpError("bad-data", message);
    }
    permitted = permitted === undefined ? own : matchingBoth(permitted, own);
  }
  return permitted;
}

/** The selectors of the series that match one of each list. */
export function matchingBoth(left: Selectors, right: Selectors): Selectors {
  const sizeOf = (selectors: Selectors): number =>
    selectors.reduce((sum, { length }) => sum + length, 0);
  checkMatcherCount(sizeOf(left) * right.length + sizeOf(right) * left.length);
  return left.flatMap((one) => right.map((other) => one.concat(other)));
}

/** Joins selectors that differ only in one value, as a list of namespaces does, so that they cost one read. */
export function joinedSelectors(selectors: Selectors): Selectors {
  const split = selectors.map((matchers) => {
    const last = matchers.findLast(({ type }) => type === "=");
    return { matchers, last, others: matchers.filter((matcher) => matcher !== last) };
  });
  const groups = Map.groupBy(split, ({ last, others }) => JSON.stringify([last?.name, others]));
  return Array.from(groups.values(), (group): readonly Matcher[] => {
    const { matchers, last, others } = group[0] as (typeof split)[number];
    if (last === undefined || group.length === 1) return matchers;
    const value = group.map((one) => quoteRegex(one.last?.value ?? "")).join("|");
    return [...others, { type: "=~", name: last.name, value }];
  });
}

/** For the keys of caches. "" without a policy. */
export function policyKey(policy: LabelPolicy | undefined): string {
  return policy === undefined ? "" : JSON.stringify(policy);
}

function isFor(matchers: readonly Matcher[], tenant: string): boolean {
  return matchers.every(
    (matcher) => matcher.name !== TENANT_LABEL || compileMatcher(matcher).matches(tenant),
  );
}

function withoutTenant(matchers: readonly Matcher[]): readonly Matcher[] {
  return matchers.filter(({ name }) => name !== TENANT_LABEL);
}
