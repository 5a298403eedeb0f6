/** `/compactor/tenants` and `/compactor/tenant/TENANT/planned_jobs`. */
import type { FastifyInstance } from "fastify";
import { blocksRoute } from "../blocks/blocks-routes.ts";
import type { BlocksSource } from "../blocks/blocks-source.ts";
import { COMPACTOR_TENANTS_PATH, plannedJobsPath } from "../blocks/paths.ts";
import type { PageFrame } from "../layout.ts";
import { compactorJson, compactorPage } from "./compactor-page.ts";
import type { CompactorPageSource } from "./compactor-source.ts";
import { plannedJobsJson, plannedJobsPage } from "./planned-jobs-page.ts";

export interface CompactorPagesSources {
  readonly blocks: BlocksSource;
  readonly compactor: CompactorPageSource;
}

export function registerCompactorPages(
  app: FastifyInstance,
  frame: PageFrame,
  { blocks, compactor }: CompactorPagesSources,
): void {
  blocksRoute(app, frame, {
    path: COMPACTOR_TENANTS_PATH,
    title: "Compactor",
    load: async () => {
      const data = {
        tenants: await blocks.tenants(),
        status: compactor.status(),
        nowMs: blocks.nowMs(),
        pathPrefix: frame.pathPrefix,
      };
      return {
        title: "Compactor",
        json: () => compactorJson(data),
        page: (parameters) => compactorPage(data, parameters),
      };
    },
  });
  blocksRoute(app, frame, {
    path: plannedJobsPath(":tenant"),
    title: "Planned jobs",
    load: async (tenant) => {
      const [content, planned] = await Promise.all([
        blocks.blocks(tenant),
        compactor.plannedJobs(tenant),
      ]);
      const data = {
        ...planned,
        tenant,
        content,
        status: compactor.status(),
        nowMs: blocks.nowMs(),
      };
      return {
        title: `Planned jobs of ${tenant}`,
        json: () => plannedJobsJson(data),
        page: (parameters) => plannedJobsPage(data, parameters),
      };
    },
  });
}
