/** How a ruler asks a tenant's ingesters how far its senders have come, and the distributors whether their pushes fail. */
import type { Clock } from "../base/clock.ts";
import { tenantViews } from "../cluster/ring-shares.ts";
import { servesReads } from "../ring/ring-view.ts";
import { SENDERS_CALLS, STATUS_CALLS } from "../rpc/calls/status.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { SendersDependencies } from "../ruler/senders.ts";
import type { Parts } from "./parts.ts";

type Needed = Pick<Parts, "limits" | "cluster" | "rings" | "rpc" | "failedPushes"> &
  Partial<Pick<Parts, "ingester">>;

export function senderCalls(
  { limits, cluster, rings, rpc, failedPushes, ingester }: Needed,
  clock: Clock,
): { calls: Omit<SendersDependencies, "clock">; close: () => Promise<unknown> } {
  const ingesters = poolOf(SENDERS_CALLS, "member", rpc.clientOptions, { clock });
  const distributors = poolOf(STATUS_CALLS, "member", rpc.clientOptions, { clock });
  const viewOf = tenantViews(rings.ingester, limits);
  ingesters.follow(rings.ingester);
  distributors.follow(rings.distributor);
  const senderProgress: SendersDependencies["senderProgress"] = (tenant) => {
    if (cluster.isSingleProcess)
      return [Promise.resolve(ingester?.ingester.senderProgress(tenant))];
    // A dead ingester would delay every evaluation until its heartbeat times out.
    const failing = cluster.reachability?.failing();
    return viewOf(tenant)
      .members.filter((one) => servesReads(one) && failing?.has(one.instance.id) !== true)
      .map(({ instance: { id, address } }) =>
        ingesters.clientFor({ instanceId: id, address }).senders(tenant),
      );
  };
  const pushFailures: SendersDependencies["pushFailures"] = (tenant) => {
    if (cluster.isSingleProcess) return [Promise.resolve(failedPushes.of(tenant))];
    return rings.distributor.view.members
      .filter(({ isAlive }) => isAlive)
      .map(async ({ instance: { id, address } }) => {
        const client = distributors.clientFor({ instanceId: id, address });
        return (await client.rejections(tenant)).failures;
      });
  };
  return {
    calls: { senderProgress, pushFailures },
    close: () => Promise.all([ingesters.close(), distributors.close()]),
  };
}
