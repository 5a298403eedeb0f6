/** How the routes that change a tenant's series deletions tell the distributors (docs/internals/decisions/0039-confirmed-deletions.md). */
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { DeletionRoutesDependencies } from "../blocks/deletions/routes.ts";
import { instanceId } from "../cluster/ring-names.ts";
import type { Context } from "../process/context.ts";
import { DELETION_CHANGE_CALLS } from "../rpc/calls/deletions.ts";
import { connect } from "../rpc/http/rpc-client.ts";
import type { Parts } from "./parts.ts";

const CALLS_MAX = 64;

type Needed = Pick<Parts, "rings" | "rpc"> & Partial<Pick<Parts, "pendingDeletions">>;

export function deletionAnnouncer(
  { config, machine }: Pick<Context, "config" | "machine">,
  { rings, rpc, pendingDeletions: local }: Needed,
): DeletionRoutesDependencies["announce"] {
  const ownId = local && instanceId("distributor", config, machine.hostName);
  return async (tenant, change) => {
    local?.learn(tenant, change);
    const others = rings.distributor.view.members.filter(
      ({ instance, isAlive }) => isAlive && instance.id !== ownId,
    );
    await mapConcurrently(others, CALLS_MAX, async ({ instance: { id, address } }) => {
      // Deletions are too rare to keep a connection for.
      const peer = { component: "member", instanceId: id, address } as const;
      const client = connect(DELETION_CHANGE_CALLS, peer, rpc.clientOptions(), machine);
      try {
        await client.deletionsChanged(tenant, change);
      } catch (err) {
        machine.logger.warn(
          { user: tenant, err },
          "cannot tell a distributor of a series deletion",
        );
      }
      await client.close();
    });
  };
}
