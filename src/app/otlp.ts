/** A distributor's OTLP handler, with what it needs of the cluster to convert deltas. */
import { OpError } from "../base/errors.ts";
import { pause } from "../base/time-slicer.ts";
import type { Distributor } from "../distributor/distributor.ts";
import type { DistributorOptions } from "../distributor/options.ts";
import {
  type ConverterDependencies,
  DeltaConverter,
  WAIT_MAX_MS,
} from "../distributor/otlp/deltas/converter.ts";
import { OtlpHandler } from "../distributor/otlp/handler.ts";
import { askOwner } from "../distributor/tenant-owner.ts";
import type { Context } from "../process/context.ts";
import { hasCapability } from "../replication/capabilities.ts";
import { newestSamples } from "../replication/newest-samples.ts";
import { otlpCalls } from "../rpc/calls/otlp.ts";
import { routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { Parts } from "./parts.ts";
import { tenantOwners } from "./tenant-owners.ts";

/** Of the process's memory, unless the size is set. */
const DELTA_STATE_SHARE = 1 / 16;

interface Otlp {
  readonly handler: OtlpHandler;
  start(): void;
  stop(): Promise<void>;
}

export function wireOtlp(
  context: Context,
  parts: Pick<Parts, "limits" | "cluster" | "rings" | "rpc">,
  distributor: Distributor,
  options: DistributorOptions,
): Otlp {
  const { config, explicit, machine, registry } = context;
  const { limits, rings, rpc } = parts;
  const { clock, memory, noteGarbage } = machine;
  const common = { distributor, pause: () => pause(clock) };
  const reads = {
    ring: rings.ingester,
    clientFor: rpc.ingesterFor,
    shardSize: (tenant: string) => limits.forTenant(tenant).ingestionTenantShardSize,
    timeoutMs: options.remoteTimeoutMs,
    clock,
  };
  const lastSamples: ConverterDependencies["lastSamples"] = (tenant, batch) =>
    newestSamples(tenant, batch, reads);
  const fittingBytes = explicit.has("distributor.otlp_delta_state_size")
    ? Infinity
    : Math.floor((memory?.limitBytes ?? Infinity) * DELTA_STATE_SHARE);
  const stateBytesMax = Math.min(config.distributor.otlpDeltaStateSizeBytes, fittingBytes);
  const converter = new DeltaConverter(stateBytesMax, {
    ...common,
    clock,
    registry,
    lastSamples,
  });
  memory?.watch("caches", () => converter.stateBytes);
  // The owner waits for its turn, reads and writes.
  const calls = otlpCalls(WAIT_MAX_MS + 2 * options.remoteTimeoutMs);
  const pool = poolOf(calls, "member", rpc.clientOptions, { clock });
  pool.follow(rings.distributor);
  const owners = tenantOwners(context, parts);
  const handler = new OtlpHandler(options, {
    ...common,
    limits,
    noteGarbage,
    converter,
    lastSamples,
    forward: (request) =>
      askOwner(request.tenant, owners, (owner) => {
        const { id, address } = owner.instance;
        if (request.extraLabels !== undefined && !hasCapability(owner, "origins")) {
          const text = `the distributor ${id} adds up this tenant's deltas, and cannot set extra_label until it is upgraded`;
          throw new OpError("unavailable", text);
        }
        return pool.clientFor({ instanceId: id, address }).export(request);
      }),
  });
  let isRunning = false;
  rpc.serve(
    routesOf(calls, {
      export: async (request, signal) => {
        if (!isRunning) throw new OpError("stopping", "the distributor is not running");
        return await handler.storeForwarded(request, signal);
      },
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
