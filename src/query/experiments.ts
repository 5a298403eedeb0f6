/** Which experimental parts of PromQL a tenant may use. */
import type { Limits } from "../model/limits.ts";
import { AGGREGATE_OPS } from "../promql/syntax/ast.ts";
import { FUNCTION_NAMES } from "../promql/syntax/functions.ts";

const RANGE_MODIFIERS = ["anchored", "smoothed"];
const FILL_MODIFIERS = ["fill", "fill_left", "fill_right"];

/** Names that stand for several features, among them Prometheus' feature flags. */
const GROUPS = new Map([
  ["promql-extended-range-selectors", RANGE_MODIFIERS],
  ["promql-binop-fill-modifiers", FILL_MODIFIERS],
  ["fill", FILL_MODIFIERS],
]);

export const SELECTOR_NAMES: readonly string[] = ["all", ...RANGE_MODIFIERS];

/** Includes stable functions, which may have been experimental when the setting was written. */
export const EXPERIMENT_NAMES: readonly string[] = [
  ...SELECTOR_NAMES,
  ...FILL_MODIFIERS,
  ...GROUPS.keys(),
  ...FUNCTION_NAMES,
  ...AGGREGATE_OPS,
];

export function withGroupsExpanded(names: readonly string[]): string[] {
  return names.flatMap((name) => GROUPS.get(name) ?? name);
}

/** As the parser knows them, from both settings. May include "all". */
export function enabledExperiments(limits: Limits): readonly string[] {
  const selectors = limits.enabledPromqlExtendedRangeSelectors;
  return [
    ...withGroupsExpanded(limits.enabledPromqlExperimentalFunctions),
    ...RANGE_MODIFIERS.filter((name) => selectors.includes("all") || selectors.includes(name)),
  ];
}
