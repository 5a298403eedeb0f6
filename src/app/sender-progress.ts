/** How a ruler asks a tenant's ingesters how far its senders have come. */
import type { Clock } from "../base/clock.ts";
import { tenantViews } from "../cluster/ring-shares.ts";
import { servesReads } from "../ring/ring-view.ts";
import { SENDERS_CALLS } from "../rpc/calls/status.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { SendersDependencies } from "../ruler/senders.ts";
import type { Parts } from "./parts.ts";

type Needed = Pick<Parts, "limits" | "cluster" | "rings" | "rpc"> &
  Partial<Pick<Parts, "ingester">>;

export function senderProgressCalls(
  { limits, cluster, rings, rpc, ingester }: Needed,
  clock: Clock,
): { ask: SendersDependencies["senderProgress"]; close: () => Promise<void> } {
  const pool = poolOf(SENDERS_CALLS, "member", rpc.clientOptions, { clock });
  const viewOf = tenantViews(rings.ingester, limits);
  rings.ingester.onChange(() => {
    pool.retain(new Set(viewOf().members.map(({ instance }) => instance.id)));
  });
  const ask: SendersDependencies["senderProgress"] = (tenant) => {
    if (cluster.isSingleProcess)
      return [Promise.resolve(ingester?.ingester.senderProgress(tenant))];
    // A dead ingester would delay every evaluation until its heartbeat times out.
    const failing = cluster.reachability?.failing();
    return viewOf(tenant)
      .members.filter((one) => servesReads(one) && failing?.has(one.instance.id) !== true)
      .map(({ instance: { id, address } }) =>
        pool.clientFor({ instanceId: id, address }).senders(tenant),
      );
  };
  return { ask, close: () => pool.close() };
}
