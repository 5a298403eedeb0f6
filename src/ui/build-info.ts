import type { BuildView } from "./views.ts";

export interface RulerFeatures {
  readonly configApi: boolean;
  readonly federation: boolean;
}

/** Whose PromQL is served. Clients of the query API, such as OpenCost, choose between the ranges of Prometheus 2 and 3 by `version`. */
const PROMETHEUS_VERSION = "3.14.0";

/**
 * Prometheus' build information, plus what Grafana looks for to tell a Mimir-like server from a plain Prometheus: the
 * presence of `features`. Values are the strings "true" and "false".
 */
export function buildInfo(
  build: BuildView,
  { isSharding, isQueryApi }: { readonly isSharding: boolean; readonly isQueryApi: boolean },
  ruler: RulerFeatures | undefined,
): object {
  return {
    status: "success",
    data: {
      application: "Muninn",
      version: isQueryApi ? PROMETHEUS_VERSION : build.version,
      revision: build.revision,
      branch: "",
      buildUser: "",
      buildDate: "",
      goVersion: "",
      muninnVersion: build.version,
      nodeVersion: process.version,
      features: {
        ruler_config_api: String(ruler?.configApi === true),
        alertmanager_config_api: "false",
        query_sharding: String(isSharding),
        federated_rules: String(ruler?.federation === true),
      },
    },
  };
}
