/**
 * The Prometheus HTTP API for queries (docs/http-api.md), below the Prometheus prefix. Parameters are read in the order in
 * which Prometheus reads them, so that a request with two faults is told of the same one.
 */
import type { FastifyInstance, onRequestHookHandler } from "fastify";
import type { ApiDependencies } from "./api/api-route.ts";
import { ApiServer, type ApiServerDependencies } from "./api/api-server.ts";
import { cardinalityRoutes } from "./api/cardinality-routes.ts";
import { emptyRoutes } from "./api/empty-routes.ts";
import { expressionRoutes } from "./api/expression-routes.ts";
import { QueryAdmission } from "./api/query-admission.ts";
import { queryRoutes } from "./api/query-routes.ts";
import { readRoutes } from "./api/read-routes.ts";
import { seriesRoutes } from "./api/series-routes.ts";
import { statisticsRoutes } from "./api/statistics-routes.ts";
import type { QuerierOptions } from "./options.ts";
import { QueryEstimates, type QueryEstimatesDependencies } from "./query-estimates.ts";
import type { RemoteReader } from "./remote-read/remote-reader.ts";

export interface QueryRouteDependencies
  extends ApiServerDependencies,
    QueryEstimatesDependencies,
    Omit<ApiDependencies, "estimates" | "admission"> {
  readonly reader: Pick<RemoteReader, "read">;
  /** Before anything is read: who asks, and whether queries are let in yet. */
  readonly onRequest: readonly onRequestHookHandler[];
}

export interface QueryRouteOptions extends Pick<QuerierOptions, "logLongerThanMs"> {
  /** "/prometheus" */
  readonly prometheusPrefix: string;
}

export function registerQueryRoutes(
  app: FastifyInstance,
  options: QueryRouteOptions,
  dependencies: QueryRouteDependencies,
): void {
  const server = new ApiServer(options, dependencies);
  const estimates = new QueryEstimates(dependencies);
  const admission = new QueryAdmission({ ...dependencies, estimates });
  const parts = { ...dependencies, estimates, admission };
  const routes = [
    ...queryRoutes(parts),
    ...seriesRoutes(parts),
    ...expressionRoutes(parts),
    ...readRoutes(parts),
    ...cardinalityRoutes(parts),
    ...statisticsRoutes(parts),
    ...emptyRoutes(),
  ];
  for (const route of routes) {
    const prefixes = new Set([options.prometheusPrefix, ...(route.isAlsoAtRoot ? [""] : [])]);
    for (const prefix of prefixes) {
      const url = `${prefix}/api/v1/${route.path}`;
      app.route({
        method: [...route.methods],
        url,
        config: { access: "read" },
        onRequest: [...dependencies.onRequest],
        handler: (request, reply) => server.serve(request, reply, route, url),
      });
    }
  }
}
