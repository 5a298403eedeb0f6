/** What operators and their tools ask of a compactor, at Mimir's paths (docs/reference/http-api.md). */

import type { FastifyInstance } from "fastify";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { listTenant } from "../blocks/block-listing.ts";
import { checkedNowMs, checkNotBehind } from "../blocks/bucket-time.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { Executor } from "./deletion/executor.ts";
import { readTenantDeletion } from "./deletion/tenant-mark.ts";

const BODY_BYTES_MAX = 4096;

export interface CompactorRoutesDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly deletedTenants?: Pick<DeletedTenants, "suspend" | "markedAtMs">;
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
      // Later than any earlier deletion whatever the clock says, or other processes would ignore it. The mark has whole seconds.
      const afterMs = (deletedTenants?.markedAtMs(tenant) ?? -Infinity) + 1000;
      const requestedAtMs =
        typeof earlier === "object"
          ? earlier.requestedAtMs
          : Math.max(await markTimeMs(tenant, { bucket, clock, logger }), afterMs);
      if (typeof earlier !== "object") {
        const action = {
          kind: "mark-tenant",
          requestedAtMs,
          evidence: "a request to /compactor/delete_tenant",
        } as const;
        await new Executor({ bucket, clock, logger }).apply(tenant, action);
      }
      await deletedTenants?.suspend(tenant, requestedAtMs);
      return reply.code(200).send();
    },
  );

  app.get("/compactor/delete_tenant_status", options, async ({ tenant }) => {
    const mark = await readTenantDeletion(bucket, tenant);
    // During the delay, ingesters keep their samples and may still upload them.
    const isKept = mark === "unreadable" || (mark !== undefined && mark.finishedAtMs === undefined);
    const isGone = !isKept && (await listTenant(bucket, tenant)).blocks.size === 0;
    return { tenant_id: tenant, blocks_deleted: isGone };
  });
}

/** A mark that is dated too early would lose its delay. */
async function markTimeMs(tenant: string, deps: CompactorRoutesDependencies): Promise<number> {
  const nowMs = await checkedNowMs(deps);
  await checkNotBehind(deps.bucket, tenant, nowMs);
  return nowMs;
}
