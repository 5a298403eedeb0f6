/** `features`: what the tenant's queries may use, in Prometheus' categories and names. */
import { AGGREGATE_OPS, isExperimentalAggregate } from "../promql/syntax/ast.ts";
import { isEnabled, type ParseOptions } from "../promql/syntax/experimental.ts";
import { FUNCTION_NAMES, functionInfo } from "../promql/syntax/functions.ts";
import { BINARY_OPERATORS } from "../promql/syntax/precedence.ts";
import type { QuerierOptions } from "../query/options.ts";
import { parseOptions } from "../query/planning.ts";
import type { ApiRoute } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { NO_ANNOTATIONS, success } from "./json.ts";

type Features = Readonly<Record<string, boolean>>;
type EngineOptions = Pick<QuerierOptions, "delayedNameRemoval">;

export function featuresRoute({ limits }: ApiDependencies, engine: EngineOptions): ApiRoute {
  return {
    methods: ["GET"],
    path: "features",
    op: "features",
    policy: "no-series",
    handle: async ({ tenant }) => {
      const all = features(parseOptions(limits.forTenant(tenant)), engine);
      return success(JSON.stringify(all), NO_ANNOTATIONS);
    },
  };
}

function features(syntax: ParseOptions, engine: EngineOptions): Record<string, Features> {
  const enabled = (name: string): boolean => isEnabled(name, syntax);
  return {
    api: {
      ...each(["exclude_alerts", "label_values_match", "query_stats", "query_warnings"], true),
      ...each(["time_range_labels", "time_range_series"], true),
      search: false,
    },
    promql: {
      ...each(["at_modifier", "bool", "by", "duration_expr", "group_left", "group_right"], true),
      ...each(["ignoring", "negative_offset", "offset", "on", "subqueries", "without"], true),
      ...each(["anchored", "smoothed", "fill", "fill_left", "fill_right"], enabled),
      delayed_name_removal: engine.delayedNameRemoval,
      per_query_lookback_delta: true,
      per_step_stats: false,
      type_and_unit_labels: false,
    },
    promql_functions: {
      ...each(FUNCTION_NAMES, (name) => !functionInfo(name).experimental || enabled(name)),
      start_timestamp: false,
    },
    promql_operators: {
      ...each([...BINARY_OPERATORS, "=~", "!~", "@"], true),
      ...each(AGGREGATE_OPS, (op) => !isExperimentalAggregate(op) || enabled(op)),
    },
  };
}

function each<Name extends string>(
  names: readonly Name[],
  isOn: true | ((name: Name) => boolean),
): Features {
  return Object.fromEntries(names.map((name) => [name, isOn === true || isOn(name)]));
}
