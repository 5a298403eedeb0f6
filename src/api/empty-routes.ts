/**
 * Endpoints for targets, which Muninn does not have. Clients such as Grafana call
 * them anyway, so they validate parameters like Prometheus and return empty results.
 */
import { invalidParameter } from "../query/errors.ts";
import { parseMatcherSets } from "../query/planning.ts";
import type { ApiRoute } from "./api-route.ts";
import { NO_ANNOTATIONS, success } from "./json.ts";
import { optionalInteger } from "./parameters.ts";

export function emptyRoutes(): readonly ApiRoute[] {
  return [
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
    policy: "no-series",
    handle: async ({ parameters }) => {
      check(parameters);
      return success(text, NO_ANNOTATIONS);
    },
  };
}
