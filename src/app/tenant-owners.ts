/** How a distributor finds the owner of a tenant, and asks it about the origins of series. */

import { every, type Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { instanceId } from "../cluster/ring-names.ts";
import { newOriginMetrics } from "../distributor/merges/metrics.ts";
import { Origins } from "../distributor/merges/origins.ts";
import type { DistributorOptions } from "../distributor/options.ts";
import { askOwner, type OwnerDependencies } from "../distributor/tenant-owner.ts";
import type { Context } from "../process/context.ts";
import { hasCapability } from "../replication/capabilities.ts";
import { type OriginJudge, originCalls } from "../rpc/calls/origins.ts";
import { routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { Parts } from "./parts.ts";

type Needed = Pick<Parts, "cluster" | "rings" | "rpc">;

interface WiredOrigins extends OriginJudge {
  start(): void;
  stop(): Promise<void>;
}

export function tenantOwners(
  { config, machine }: Context,
  { cluster, rings }: Needed,
): OwnerDependencies {
  return {
    ownId: instanceId("distributor", config, machine.hostName),
    distributors: () => (cluster.isSingleProcess ? [] : rings.distributor.view.members),
    isDead: (id) => cluster.reachability?.failing().get(id) === "dead",
  };
}

export function wireOrigins(
  context: Context,
  parts: Needed,
  options: DistributorOptions,
): WiredOrigins {
  const { clock, random, memory } = context.machine;
  const origins = new Origins(options.knownSeriesMax, random.uint32());
  memory?.watch("known-series", () => origins.sizeBytes);
  newOriginMetrics(context.registry, () => origins.uncheckedRows);
  const calls = originCalls(options.remoteTimeoutMs);
  const pool = poolOf(calls, "member", parts.rpc.clientOptions, { clock });
  pool.follow(parts.rings.distributor);
  const all = tenantOwners(context, parts);
  const owners: OwnerDependencies = {
    ...all,
    distributors: () => all.distributors().filter((one) => hasCapability(one, "origins")),
  };
  let sweeper: Timer | undefined;
  parts.rpc.serve(
    routesOf(calls, {
      judge: async (tenant, claims) => {
        if (sweeper === undefined) throw new OpError("stopping", "the distributor is not running");
        return origins.judge(tenant, claims);
      },
    }),
  );
  return {
    judge: async (tenant, claims) =>
      (await askOwner(tenant, owners, ({ instance: { id, address } }) =>
        pool.clientFor({ instanceId: id, address }).judge(tenant, claims),
      )) ?? origins.judge(tenant, claims),
    start: () => {
      sweeper = every(clock, 60_000, () => origins.sweep());
    },
    stop: () => {
      sweeper?.cancel();
      sweeper = undefined;
      return pool.close();
    },
  };
}
