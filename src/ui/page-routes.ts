/** The routes of the pages. Their code is loaded when the first one is opened. */
import type { FastifyInstance } from "fastify";
import { OPERATOR, RESTRICTED_TEAM } from "../http/access.ts";
import {
  blocksPath,
  COMPACTOR_TENANTS_PATH,
  GATEWAY_TENANTS_PATH,
  plannedJobsPath,
} from "./blocks/paths.ts";
import type { BlocksPagesSources } from "./blocks-pages.ts";
import type { ClusterSources } from "./cluster/cluster-pages.ts";
import type { PageFrame } from "./layout.ts";
import type { FormHandlers, FormPagesOptions, PageHandler } from "./page-handler.ts";
import { MEMBERLIST_PATH } from "./paths.ts";
import type { QueriesPagesSource } from "./queries/queries-source.ts";
import { ACTIVE_PATH, STATISTICS_PATH } from "./queries/tabs.ts";
import { ringPaths } from "./ring/ring-source.ts";
import type { SeriesDeletionsSource } from "./tenants/series-deletions.ts";

type PageCode = typeof import("./page-code.ts");

type RouteAccess = typeof OPERATOR | typeof RESTRICTED_TEAM;

const FORM_BYTES_MAX = 64 * 1024;

export function onFirstUse(create: (code: PageCode) => PageHandler): PageHandler {
  let handler: PageHandler | undefined;
  return async (request, reply) => {
    handler ??= create(await import("./page-code.ts"));
    return await handler(request, reply);
  };
}

function page(
  app: FastifyInstance,
  path: string,
  create: (code: PageCode) => PageHandler,
  access: RouteAccess = OPERATOR,
): void {
  app.get(path, access, onFirstUse(create));
}

function form(
  app: FastifyInstance,
  path: string,
  create: (code: PageCode) => FormHandlers,
  access: RouteAccess = OPERATOR,
): void {
  page(app, path, (code) => create(code).get, access);
  const post = onFirstUse((code) => create(code).post);
  app.post(path, { ...access, bodyLimit: FORM_BYTES_MAX }, post);
}

export function registerClusterPages(
  app: FastifyInstance,
  options: FormPagesOptions,
  { rings, memberlist, haTracker, userStats }: ClusterSources,
): void {
  const { frame } = options;
  for (const ring of rings) {
    for (const path of ringPaths(ring.name)) {
      form(app, path, (code) => code.ringHandlers(options, ring, path));
    }
  }
  if (memberlist !== undefined) {
    form(app, MEMBERLIST_PATH, (code) => code.memberlistHandlers(options, memberlist));
  }
  if (haTracker !== undefined) {
    page(app, "/distributor/ha_tracker", (code) => code.haTrackerHandler(frame, haTracker));
  }
  if (userStats !== undefined) {
    page(app, "/distributor/all_user_stats", (code) => code.userStatsHandler(frame, userStats));
  }
}

export function registerQueriesPages(
  app: FastifyInstance,
  frame: PageFrame,
  source: QueriesPagesSource,
): void {
  form(app, ACTIVE_PATH, (code) => code.activeQueriesHandlers(frame, source), RESTRICTED_TEAM);
  page(app, STATISTICS_PATH, (code) => code.statisticsHandler(frame, source), RESTRICTED_TEAM);
}

export function registerBlocksPages(
  app: FastifyInstance,
  frame: PageFrame,
  { blocks, storeGateway, compactor }: BlocksPagesSources,
  seriesDeletions: SeriesDeletionsSource | undefined,
): void {
  if (storeGateway !== undefined) {
    const sources = { blocks, storeGateway, hasCompactor: compactor !== undefined };
    const handlers = (code: PageCode) => code.storeGatewayHandlers(frame, sources);
    page(app, GATEWAY_TENANTS_PATH, (code) => handlers(code).tenants);
    page(app, blocksPath(":tenant"), (code) => handlers(code).tenantBlocks);
  }
  if (compactor !== undefined) {
    const handlers = (code: PageCode) =>
      code.compactorHandlers(frame, { blocks, compactor, seriesDeletions });
    page(app, COMPACTOR_TENANTS_PATH, (code) => handlers(code).tenants);
    page(app, plannedJobsPath(":tenant"), (code) => handlers(code).plannedJobs);
  }
}
