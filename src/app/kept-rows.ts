/** Connects a distributor that stops with one that can keep its HA standbys' rows. */
import { OpError } from "../base/errors.ts";
import type { DistributorOptions } from "../distributor/options.ts";
import { askOwner } from "../distributor/tenant-owner.ts";
import type { Context } from "../process/context.ts";
import { hasCapability } from "../replication/capabilities.ts";
import { keptRowCalls, type RowKeeper } from "../rpc/calls/kept-rows.ts";
import { routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { Parts } from "./parts.ts";
import { tenantOwners } from "./tenant-owners.ts";

interface Successor extends RowKeeper {
  /** After this call, `own` keeps the rows that stopping distributors pass to this process. */
  start(own: RowKeeper): void;
  stop(): Promise<void>;
}

export function wireKeptRows(
  context: Context,
  parts: Pick<Parts, "cluster" | "rings" | "rpc">,
  options: DistributorOptions,
): Successor {
  const calls = keptRowCalls(options.remoteTimeoutMs);
  const pool = poolOf(calls, "member", parts.rpc.clientOptions, { clock: context.machine.clock });
  pool.follow(parts.rings.distributor);
  const { ownId, distributors, isDead } = tenantOwners(context, parts);
  const others = {
    distributors: () =>
      distributors().filter((one) => one.instance.id !== ownId && hasCapability(one, "kept")),
    isDead,
  };
  let keeper: RowKeeper | undefined;
  parts.rpc.serve(
    routesOf(calls, {
      keep: async (tenant, handed) => {
        if (keeper === undefined) throw new OpError("stopping", "the distributor is not running");
        return await keeper.keep(tenant, handed);
      },
    }),
  );
  return {
    keep: async (tenant, handed) =>
      (await askOwner(tenant, others, ({ instance: { id, address } }) =>
        pool.clientFor({ instanceId: id, address }).keep(tenant, handed),
      )) ?? false,
    start: (own) => {
      keeper = own;
    },
    stop: () => {
      keeper = undefined;
      return pool.close();
    },
  };
}
