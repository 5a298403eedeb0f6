/**
 * Endpoints for rules, alerts and targets, which Muninn does not have. Clients such as Grafana call
 * them anyway, so they validate parameters like Prometheus and return empty results.
 */
import { quoteGo } from "../promql/syntax/go-text.ts";
import { badData, invalidParameter } from "../query/errors.ts";
import { parseMatcherSets } from "../query/planning.ts";
import type { ApiRoute } from "./api-route.ts";
import { NO_ANNOTATIONS, success } from "./json.ts";
import { optionalBoolean, optionalInteger } from "./parameters.ts";

export function emptyRoutes(): readonly ApiRoute[] {
  return [
    empty("rules", { groups: [] }, checkRuleParameters),
    empty("alerts", { alerts: [] }),
    empty("alertmanagers", { activeAlertmanagers: [], droppedAlertmanagers: [] }),
    empty("scrape_pools", { scrapePools: [] }),
    empty("targets", { activeTargets: [], droppedTargets: [], droppedTargetCounts: {} }),
    empty("targets/metadata", [], (parameters) => {
      optionalInteger(parameters, "limit");
      const target = parameters.get("match_target") ?? "";
      if (target === "") return;
      parseMatcherSets([target], (reason) => invalidParameter("match_target", reason));
    }),
  ];
}

function empty(
  path: string,
  data: object,
  check: (parameters: URLSearchParams) => void = () => undefined,
): ApiRoute {
  const text = JSON.stringify(data);
  return {
    methods: ["GET"],
    path,
    op: path,
    handle: async ({ parameters }) => {
      check(parameters);
      return success(text, NO_ANNOTATIONS);
    },
  };
}

/** In Prometheus' order. */
function checkRuleParameters(parameters: URLSearchParams): void {
  parseMatcherSets(parameters.getAll("match[]"), badData);
  const type = (parameters.get("type") ?? "").toLowerCase();
  if (!["", "alert", "record"].includes(type)) {
    throw invalidParameter("type", `not supported value ${quoteGo(type)}`);
  }
  optionalBoolean(parameters, "exclude_alerts");
  const limit = parameters.get("group_limit") ?? "";
  const token = parameters.get("group_next_token") ?? "";
  if (token !== "" && limit === "") {
    const reason = "group_limit needs to be present in order to paginate over the groups";
    throw invalidParameter("group_next_token", reason);
  }
  if (limit === "") return;
  if (!/^[+-]?[0-9]+$/.test(limit)) {
    const reason = `group_limit needs to be a valid number: strconv.ParseInt: parsing ${quoteGo(limit)}: invalid syntax`;
    throw invalidParameter("group_limit", reason);
  }
  if (Number(limit) <= 0) {
    throw invalidParameter("group_limit", "group_limit needs to be greater than 0");
  }
}
