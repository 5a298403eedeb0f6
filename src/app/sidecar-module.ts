/** The sidecar of this process, and how its querier reads all sidecars. */
import { instanceAddress } from "../cluster/rings.ts";
import { SidecarRing } from "../querier/sources/sidecars/sidecar-ring.ts";
import { exemplarMetadataReadRoutes } from "../rpc/http/exemplar-metadata-calls.ts";
import { SidecarPool } from "../rpc/http/sidecar-pool.ts";
import { sidecarRoutes } from "../rpc/http/sidecar-routes.ts";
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
    rpc.serve([
      ...sidecarRoutes(part.reads),
      ...exemplarMetadataReadRoutes("sidecar", part.extras),
    ]);
    return { part, start: () => part.start(), stop: () => part.stop() };
  }),

  module("sidecarReads", ["rings", "rpc", "sidecar?"], ({ machine, registry }, parts) => {
    const { rings, rpc, sidecar: local } = parts;
    const pool = new SidecarPool(rpc.clientOptions, { clock: machine.clock, registry });
    rings.sidecar.onChange(() => {
      pool.retain(new Set(rings.sidecar.view.members.map(({ instance }) => instance.id)));
    });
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
