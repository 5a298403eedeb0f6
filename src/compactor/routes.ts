/** What operators and their tools ask of a compactor, at Mimir's paths (docs/http-api.md). */

import type { FastifyInstance } from "fastify";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { blocksLeft, readTenantDeletion, writeTenantDeletion } from "./cleaner/tenant-deletion.ts";

const BODY_BYTES_MAX = 4096;

export interface CompactorRoutesDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly deletedTenants?: Pick<DeletedTenants, "record">;
}

export function registerCompactorRoutes(
  app: FastifyInstance,
  { bucket, clock, logger, deletedTenants }: CompactorRoutesDependencies,
): void {
  const options = { config: { access: "admin" }, onRequest: app.requireTenant } as const;

  app.post(
    "/compactor/delete_tenant",
    { ...options, bodyLimit: BODY_BYTES_MAX },
    async ({ tenant }, reply) => {
      // Asked again, it is still the first wish.
      const earlier = await readTenantDeletion(bucket, tenant);
      const requestedAtMs = earlier?.requestedAtMs ?? clock.nowMs();
      if (earlier === undefined) {
        await writeTenantDeletion(bucket, tenant, { requestedAtMs });
        logger.warn({ user: tenant }, "tenant marked for deletion");
      }
      await deletedTenants?.record(tenant, requestedAtMs);
      return reply.code(200).send();
    },
  );

  app.get("/compactor/delete_tenant_status", options, async ({ tenant }) => ({
    tenant_id: tenant,
    blocks_deleted: (await blocksLeft(bucket, tenant)).length === 0,
  }));
}
