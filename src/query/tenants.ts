/** Federated tenant names (`a|b`) and their limits. */

import { maxOf, minOf } from "../base/arrays.ts";
import type { Federation } from "../model/limits/federated.ts";
import { queryLimits } from "../model/limits/query-limits.ts";
import type { Limits, LimitsSource, QueryLimits } from "../model/limits.ts";
import { replicaLabelOf } from "../model/replica-labels.ts";
import { enabledExperiments } from "./experiments.ts";

const SEPARATOR = "|";

export function tenantsOf(name: string): readonly string[] {
  return [...new Set(name.split(SEPARATOR))];
}

/** For people: a single tenant is named twice to be federated, and shown once. */
export function shownTenant(name: string): string {
  return isFederated(name) ? tenantsOf(name).join(SEPARATOR) : name;
}

export function isFederated(name: string): boolean {
  return name.includes(SEPARATOR);
}

/** A federated query may do no more than any of its tenants could alone. */
export function federatedLimits(source: LimitsSource): LimitsSource {
  return {
    forTenant: (name) => {
      if (!isFederated(name)) return source.forTenant(name);
      return combined(tenantsOf(name), source);
    },
    get version() {
      return source.version;
    },
  };
}

const QUERY_LIMITS = Object.keys(queryLimits) as (keyof QueryLimits)[];

function combined(tenants: readonly string[], source: LimitsSource): Limits {
  const all = tenants.map((tenant) => source.forTenant(tenant));
  const entries = QUERY_LIMITS.map((key) => [key, combinedValue(key, tenants, all)]);
  return {
    ...all[0],
    ...Object.fromEntries(entries),
    // This is the only other limit that is read for a query as a whole: late samples invalidate cached results.
    outOfOrderTimeWindowMs: maxOf(all.map((limits) => limits.outOfOrderTimeWindowMs)),
  };
}

function combinedValue(
  key: keyof QueryLimits,
  tenants: readonly string[],
  all: readonly Limits[],
): QueryLimits[typeof key] {
  const values = all.map((limits) => limits[key]);
  const numbers = values as number[];
  const rule: Federation = queryLimits[key].federated;
  switch (rule) {
    case "smallest":
      return minOf(numbers);
    case "smallest-limit":
      return numbers.some(Boolean) ? minOf(numbers.filter(Boolean)) : 0;
    case "cache-ttl":
      return new Set(all.map((one) => one.maxQueryLookbackMs)).size === 1 ? minOf(numbers) : 0;
    case "largest":
      return maxOf(numbers);
    case "largest-or-zero":
      return numbers.includes(0) ? 0 : maxOf(numbers);
    case "all":
      return values.every(Boolean);
    case "union":
      return values.flat() as QueryLimits[typeof key];
    case "agreed":
      return (new Set(values).size === 1 ? values[0] : undefined) ?? queryLimits[key].default;
    case "experiments":
      // The list of functions also names the range selectors.
      return key === "enabledPromqlExperimentalFunctions" ? allowedFunctions(all) : [];
    case "replica-labels":
      return replicaLabels(tenants, values as string[][]);
  }
}

function replicaLabels(tenants: readonly string[], lists: readonly string[][]): readonly string[] {
  const shared = common(lists);
  const own = tenants.flatMap((tenant, at) =>
    (lists[at] ?? [])
      .filter((name) => !shared.includes(name))
      .map((name) => replicaLabelOf(tenant, name)),
  );
  return shared.concat(own);
}

function allowedFunctions(all: readonly Limits[]): readonly string[] {
  const lists = all.map(enabledExperiments);
  const restricted = lists.filter((names) => !names.includes("all"));
  return restricted.length === 0 ? ["all"] : common(restricted);
}

function common(lists: readonly (readonly string[])[]): readonly string[] {
  const [first = [], ...others] = lists;
  return first.filter((name) => others.every((names) => names.includes(name)));
}

/** Tests whether each tenant of a query is among `own`. Undefined stands for all tenants. */
export function ownsAll(own: readonly string[] | undefined): (tenant: string) => boolean {
  if (own === undefined) return () => true;
  const names = new Set(own);
  return (tenant) => tenant.split("|").every((name) => names.has(name));
}
