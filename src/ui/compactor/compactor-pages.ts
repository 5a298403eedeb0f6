/** `/compactor/tenants` and `/compactor/tenant/TENANT/planned_jobs`. */

import { blocksHandler } from "../blocks/blocks-routes.ts";
import type { BlocksSource } from "../blocks/blocks-source.ts";
import type { PageFrame } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";
import type { SeriesDeletionsSource } from "../tenants/series-deletions.ts";
import { compactorJson, compactorPage } from "./compactor-page.ts";
import type { CompactorPageSource } from "./compactor-source.ts";
import { plannedJobsJson, plannedJobsPage } from "./planned-jobs-page.ts";

export interface CompactorPagesSources {
  readonly blocks: BlocksSource;
  readonly compactor: CompactorPageSource;
  readonly seriesDeletions: SeriesDeletionsSource | undefined;
}

export function compactorHandlers(
  frame: PageFrame,
  { blocks, compactor, seriesDeletions }: CompactorPagesSources,
): Record<"tenants" | "plannedJobs", PageHandler> {
  return {
    tenants: blocksHandler(frame, {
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
    }),
    plannedJobs: blocksHandler(frame, {
      title: "Planned jobs",
      load: async (tenant) => {
        const [content, planned, requests] = await Promise.all([
          blocks.blocks(tenant),
          compactor.plannedJobs(tenant),
          seriesDeletions?.(tenant),
        ]);
        const data = {
          ...planned,
          tenant,
          content,
          requests,
          status: compactor.status(),
          nowMs: blocks.nowMs(),
        };
        return {
          title: `Planned jobs of ${tenant}`,
          json: () => plannedJobsJson(data),
          page: (parameters) => plannedJobsPage(data, parameters),
        };
      },
    }),
  };
}
