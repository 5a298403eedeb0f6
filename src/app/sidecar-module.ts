/** The sidecar of this process, and how its querier reads all sidecars. */
import { instanceAddress } from "../cluster/rings.ts";
import { SidecarRing } from "../querier/sources/sidecars/sidecar-ring.ts";
import { sidecarExemplarRoutes } from "../rpc/calls/exemplars-metadata.ts";
import { SIDECAR_CALLS, sidecarRoutes } from "../rpc/calls/sidecar.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import { sidecarCallMetrics } from "../rpc/metrics.ts";
import { RingEntry } from "../sidecar/ring-entry.ts";
import { Sidecar } from "../sidecar/sidecar.ts";
import { type Module, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

export const sidecarModules: readonly Module<Parts>[] = [
  module("sidecar", ["bucket", "rings", "rpc"], (context, { bucket, rings, rpc }) => {
    const { config, machine, registry } = context;
    const { tenant, tsdbPath, prometheusUrl, shipIntervalMs } = config.sidecar;
    const options = { tenant, tsdbDirectory: tsdbPath, prometheusUrl, shipIntervalMs };
    const part = new Sidecar(options, {
      ...machine,
      files: machine.fileSystem,
      logger: machine.logger.child({ component: "sidecar" }),
      registry,
      bucket: bucket.bucketFor("sidecar"),
      entry: new RingEntry({
        ring: rings.sidecar,
        newMember: (id, state) => rings.serviceMember("sidecar", { id, state }),
        address: () => instanceAddress(context, "sidecar", rpc.address),
        clock: machine.clock,
      }),
    });
    rpc.serve([...sidecarRoutes(part.reads), ...sidecarExemplarRoutes(part.exemplarsAndMetadata)]);
    return { part, start: () => part.start(), stop: () => part.stop() };
  }),

  module("sidecarReads", ["rings", "rpc", "sidecar?"], ({ machine, registry }, parts) => {
    const { rings, rpc, sidecar: local } = parts;
    const deps = { clock: machine.clock, metrics: sidecarCallMetrics(registry) };
    const pool = poolOf(SIDECAR_CALLS, "sidecar", rpc.clientOptions, deps);
    pool.follow(rings.sidecar);
    return {
      part: {
        local,
        sidecars: new SidecarRing(rings.sidecar),
        clientFor: ({ instance: { id: instanceId, address } }) =>
          local?.instanceId === instanceId || (local !== undefined && rpc.address === undefined)
            ? local.reads(instanceId)
            : pool.clientFor({ instanceId, address }),
      },
      stop: () => pool.close(),
    };
  }),
];
