/** A distributor's OTLP handler, with what it needs of the cluster. */
import { OpError } from "../base/errors.ts";
import { pause } from "../base/time-slicer.ts";
import type { Distributor } from "../distributor/distributor.ts";
import type { DistributorOptions } from "../distributor/options.ts";
import { OtlpHandler } from "../distributor/otlp/handler.ts";
import { askOwner } from "../distributor/tenant-owner.ts";
import type { Context } from "../process/context.ts";
import { hasCapability } from "../replication/capabilities.ts";
import { newestSamples, newestSeries } from "../replication/newest-samples.ts";
import { takesWrites } from "../ring/ring-view.ts";
import { type EndedNames, endedNamesCalls, type OtlpOwner, otlpCalls } from "../rpc/calls/otlp.ts";
import { type Calls, routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { Parts } from "./parts.ts";
import { tenantOwners } from "./tenant-owners.ts";

/** A distributor of release 0.5.0 waits up to this long for earlier requests with the same deltas. */
const TURN_MS_MAX = 5_000;

interface Otlp {
  readonly handler: OtlpHandler;
  start(): void;
  stop(): Promise<void>;
}

export function wireOtlp(
  context: Context,
  parts: Pick<Parts, "limits" | "cluster" | "rings" | "rpc" | "pendingDeletions">,
  distributor: Distributor,
  options: DistributorOptions,
): Otlp {
  const { limits, rings, rpc } = parts;
  const { clock, noteGarbage } = context.machine;
  const reads = {
    ring: rings.ingester,
    clientFor: rpc.ingesterFor,
    shardSize: (tenant: string) => limits.forTenant(tenant).ingestionTenantShardSize,
    timeoutMs: options.remoteTimeoutMs,
    clock,
  };
  // The owner waits for its turn, reads and writes.
  const calls: Calls<OtlpOwner & EndedNames> = {
    ...otlpCalls(TURN_MS_MAX + 2 * options.remoteTimeoutMs),
    ...endedNamesCalls(options.remoteTimeoutMs),
  };
  const pool = poolOf(calls, "member", rpc.clientOptions, { clock });
  pool.follow(rings.distributor);
  const { ownId, distributors, isDead } = tenantOwners(context, parts);
  // That release would misread start samples, and it needs all of a tenant's deltas in the one distributor that it would choose.
  const former = {
    distributors: () => distributors().filter((one) => !hasCapability(one, "points")),
    isDead,
  };
  const handler = new OtlpHandler(options, {
    distributor,
    limits,
    appender: parts.pendingDeletions.appender,
    noteGarbage,
    pause: () => pause(clock),
    lastSamples: (tenant, batch) => newestSamples(tenant, batch, reads),
    select: (tenant, request) => newestSeries(tenant, request, reads),
    tellEnded: async (tenant, names) => {
      const told = distributors()
        .filter((one) => takesWrites(one) && hasCapability(one, "points"))
        .filter(({ instance: { id } }) => id !== ownId && !isDead(id))
        .map(({ instance: { id, address } }) =>
          pool.clientFor({ instanceId: id, address }).ended(tenant, names),
        );
      // A member that is down looks up every process after its start.
      await Promise.allSettled(told);
    },
    forward: (request) =>
      askOwner(request.tenant, former, ({ instance: { id, address } }) =>
        pool.clientFor({ instanceId: id, address }).export(request),
      ),
  });
  let isRunning = false;
  rpc.serve(
    routesOf(calls, {
      export: async (request, signal) => {
        if (!isRunning) throw new OpError("stopping", "the distributor is not running");
        return await handler.storeForwarded(request, signal);
      },
      ended: (_, names) => handler.noteEnded(names),
    }),
  );
  return {
    handler,
    start: () => {
      isRunning = true;
    },
    stop: () => {
      isRunning = false;
      return pool.close();
    },
  };
}
