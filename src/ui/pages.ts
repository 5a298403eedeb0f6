/** All status pages and the APIs beside them. */

import type { FastifyInstance, FastifyRequest } from "fastify";
import type { Registry } from "prom-client";
import { must } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { wantsJson } from "../http/accept.ts";
import { OPERATOR, PUBLIC, RESTRICTED_TEAM, TEAM } from "../http/access.ts";
import { requestParameters } from "../http/parameters.ts";
import { registerAssets } from "./assets/routes.ts";
import { type BlocksPagesSources, blocksLinks } from "./blocks-pages.ts";
import { buildInfo, type RulerFeatures } from "./build-info.ts";
import type { CardinalitySource } from "./cardinality/cardinality-page.ts";
import type { ClusterSources } from "./cluster/cluster-pages.ts";
import type { ConfigurationSources } from "./configuration-page.ts";
import { errorPage } from "./error-page.ts";
import { exploreBundle } from "./explore/bundle.ts";
import { registerExplore } from "./explore/explore-routes.ts";
import { CONFIGURATION_PATH, type PageFrame, sendPage } from "./layout.ts";
import { metricsText } from "./metrics-text.ts";
import {
  onFirstUse,
  registerBlocksPages,
  registerClusterPages,
  registerQueriesPages,
} from "./page-routes.ts";
import { CARDINALITY_PATH, TENANTS_PATH, USAGE_PATH } from "./paths.ts";
import { registerProbes } from "./probe-routes.ts";
import type { QueriesPagesSource } from "./queries/queries-source.ts";
import type { RetentionView } from "./retention.ts";
import { ringPaths } from "./ring/ring-source.ts";
import { RULES_PATH, type RulesPageSource } from "./rules/rules-source.ts";
import { servicesPage } from "./services-page.ts";
import type { SeriesDeletionsSource } from "./tenants/series-deletions.ts";
import type { UsagePageSource } from "./usage/usage-page.ts";
import type {
  BuildView,
  HealthSource,
  Readiness,
  ServiceView,
  TenantView,
  UsageSource,
} from "./views.ts";
import { visibleLimits } from "./visible-tenants.ts";

export interface PagesOptions {
  readonly pathPrefix: string;
  readonly prometheusPrefix: string;
  readonly multitenancyEnabled: boolean;
  readonly build: BuildView;
  /** Where exemplars link to; absent or empty: nowhere. */
  readonly traceUrl?: string;
  /** Whether queries are calculated in shards; absent: no. */
  readonly isSharding?: boolean;
  /** Absent: none. */
  readonly rulerFeatures?: () => RulerFeatures;
  /** Secret of the forms, see FormGuard; needed where there are pages of a cluster. */
  readonly formKey?: Uint8Array;
}

/** Where the pages get what they show, asked at every request. */
export interface PagesSources extends ConfigurationSources {
  /** What this process is, as `-target` has it; absent: everything. */
  readonly targets?: readonly string[];
  readonly registry: Registry;
  readonly clock: Clock;
  services(): readonly ServiceView[];
  readiness(): Readiness;
  tenants(): Promise<readonly TenantView[]> | readonly TenantView[];
  /** What an operator should know: "object storage is configured but…". */
  notices(): readonly string[];
  /** Values in force by the names of their flags, secrets masked. */
  flags(): Readonly<Record<string, string>>;
  /** Limits of one tenant by their YAML names. */
  userLimits(tenant: string): Readonly<Record<string, unknown>>;
  retention?(): RetentionView;
  /** Absent: the pages show no rates, health or rejections. */
  readonly health?: HealthSource;
  /** Absent: the tenants page shows no limits. */
  readonly usage?: UsageSource;
  readonly seriesDeletions?: SeriesDeletionsSource;
  readonly dailyUsage?: UsagePageSource | undefined;
  /** The parts of a cluster that this process has. */
  readonly cluster?: ClusterSources;
  /** Absent: this process neither serves nor compacts blocks. */
  readonly blocks?: BlocksPagesSources | undefined;
  /** Absent: neither this process nor a cluster around it answers queries. */
  readonly queries?: QueriesPagesSource | undefined;
  /** Absent: this process serves no cardinality API. */
  readonly cardinality?: CardinalitySource | undefined;
  /** Absent: this process does not serve the state of rules. */
  readonly rules?: RulesPageSource | undefined;
}

export function registerPages(
  app: FastifyInstance,
  options: PagesOptions,
  sources: PagesSources,
): void {
  const ring = sources.cluster?.rings[0];
  const hasExplore = sources.queries?.hasExplore === true;
  const frame: PageFrame = {
    pathPrefix: options.pathPrefix,
    version: options.build.version,
    ringPath: ring === undefined ? undefined : ringPaths(ring.name)[0],
    blocksPath: sources.blocks && blocksLinks(sources.blocks)[0]?.[0],
    hasExplore,
    hasQueries: sources.queries !== undefined,
    hasRules: sources.rules !== undefined,
    hasCardinality: sources.cardinality !== undefined,
    hasUsage: sources.dailyUsage !== undefined,
  };
  app.setErrorPage(errorPage(frame));
  registerAssets(app);
  registerProbes(app, options, sources);
  registerStatus(app, frame, sources);
  registerConfiguration(app, sources);
  const configuration = onFirstUse((code) => code.configurationHandler(frame, sources));
  app.get(CONFIGURATION_PATH, OPERATOR, configuration);
  const forms = () => ({ frame, formKey: must(options.formKey, "forms need a key") });
  if (sources.cluster !== undefined) registerClusterPages(app, forms(), sources.cluster);
  if (sources.queries !== undefined) registerQueriesPages(app, frame, sources.queries);
  const { rules, cardinality, dailyUsage } = sources;
  if (rules !== undefined) {
    const handler = onFirstUse((code) => code.rulesHandler(frame, rules));
    app.get(RULES_PATH, TEAM, handler);
  }
  if (cardinality !== undefined) {
    const handler = onFirstUse((code) => code.cardinalityHandler(frame, cardinality));
    app.get(CARDINALITY_PATH, { ...RESTRICTED_TEAM, onRequest: cardinality.gate }, handler);
  }
  if (sources.blocks !== undefined)
    registerBlocksPages(app, frame, sources.blocks, sources.seriesDeletions);
  if (dailyUsage !== undefined) {
    const handler = onFirstUse((code) => code.usageHandler(frame, dailyUsage));
    app.get(USAGE_PATH, TEAM, handler);
  }

  const { targets = ["all"] } = sources;
  const isAlso = (target: string): boolean => targets.includes("all") || targets.includes(target);
  const connection = {
    ...options,
    takesPushes: isAlso("distributor"),
    hasQueries: hasExplore,
  };
  const isCluster = sources.cluster?.memberlist !== undefined;
  const cardinalityPath = cardinality && options.pathPrefix + CARDINALITY_PATH;
  const ofTenants = { ...sources, ...connection, isCluster, cardinalityPath };
  const tenants = onFirstUse((code) => code.tenantsHandler(frame, ofTenants));
  app.get(TENANTS_PATH, RESTRICTED_TEAM, tenants);
  const status = onFirstUse((code) =>
    code.statusHandler(frame, async (request) => ({
      ...connection,
      targets,
      origin: `${request.protocol}://${request.host}`,
      health: await sources.health?.view(),
      rejections: sources.health?.rejections() ?? [],
      readiness: sources.readiness(),
      notices: sources.notices(),
      tenants: await sources.tenants(),
      cluster: sources.cluster,
      blocks: sources.blocks,
      retention: sources.retention?.(),
      hasIngester: isAlso("ingester"),
    })),
  );
  app.get("/status", { config: { access: "operator", showsHealth: true } }, status);
  if (hasExplore) {
    const data = { ...connection, tenantPaths: tenantPaths(sources) };
    registerExplore(app, frame, data, exploreBundle());
  } else {
    app.get("/", OPERATOR, status);
  }
  registerPrometheusStatus(app, options, sources);
}

/** Pages whose JSON names tenants, for the Explore page to offer. */
function tenantPaths({ cluster, blocks }: PagesSources): string[] {
  return [
    TENANTS_PATH,
    ...(cluster?.userStats === undefined ? [] : ["/distributor/all_user_stats"]),
    ...(blocks?.storeGateway === undefined ? [] : ["/store-gateway/tenants"]),
  ];
}

/** Prometheus' status API, at the root and below the Prometheus prefix. */
function registerPrometheusStatus(
  app: FastifyInstance,
  { prometheusPrefix, build, isSharding = false, rulerFeatures }: PagesOptions,
  sources: PagesSources,
): void {
  const success = (data: unknown): object => ({ status: "success", data });
  for (const prefix of new Set(["", prometheusPrefix])) {
    const server = { isSharding, isQueryApi: prefix === prometheusPrefix };
    app.get(`${prefix}/api/v1/status/buildinfo`, PUBLIC, () =>
      buildInfo(build, server, rulerFeatures?.()),
    );
    app.get(`${prefix}/api/v1/status/config`, OPERATOR, () =>
      success({ yaml: sources.configText("full") }),
    );
    app.get(`${prefix}/api/v1/status/flags`, OPERATOR, () => success(sources.flags()));
    app.get(
      `${prefix}/api/v1/user_limits`,
      { config: { access: "read", policy: "filters" }, onRequest: app.requireTenant },
      (request) => visibleLimits(request, sources.userLimits(request.tenant)),
    );
  }
}

function registerStatus(app: FastifyInstance, frame: PageFrame, sources: PagesSources): void {
  app.get(
    "/metrics",
    { config: { access: "monitor", showsHealth: true } },
    async (_request, reply) => {
      void reply.type(sources.registry.contentType);
      return metricsText(sources.registry, sources.clock);
    },
  );
  app.get("/services", OPERATOR, (request, reply) => {
    const services = sources.services();
    const notices = sources.notices();
    if (wantsJson(request)) return reply.send({ services, notices });
    return sendPage(reply, frame, {
      title: "Services",
      isLive: true,
      body: servicesPage(services, notices),
    });
  });
}

function registerConfiguration(app: FastifyInstance, sources: PagesSources): void {
  app.get("/config", OPERATOR, (request, reply) => {
    const mode = modeOf(request, ["full", "diff", "defaults"]);
    return reply.type("text/plain; charset=utf-8").send(sources.configText(mode));
  });
  app.get("/runtime_config", OPERATOR, (request, reply) => {
    const mode = modeOf(request, ["full", "diff"]);
    return reply.type("text/plain; charset=utf-8").send(sources.runtimeConfigText(mode));
  });
}

/** The first of `modes` is the default. */
function modeOf<Mode extends string>(
  request: FastifyRequest,
  modes: readonly [Mode, ...Mode[]],
): Mode {
  const asked = requestParameters(request).get("mode");
  if (asked === null || asked === "") return modes[0];
  const mode = modes.find((known) => known === asked);
  if (mode === undefined) {
    throw new OpError("bad-request", `mode=${asked} is not one of ${modes.slice(1).join(", ")}`);
  }
  return mode;
}
