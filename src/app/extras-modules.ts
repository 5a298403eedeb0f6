/** Exemplars and metadata: their store in an ingester, and the clients that write and read them. */

import { instanceId } from "../cluster/ring-names.ts";
import { ExtrasWriter } from "../distributor/extras-writer.ts";
import { sendToLocal, sendToReplicas } from "../replication/push/extras.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { ExemplarMetadataPool } from "../rpc/http/exemplar-metadata-calls.ts";
import { exemplarMetadataCallMetrics } from "../rpc/metrics.ts";
import { type Module, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

export const extrasWriteModules: readonly Module<Parts>[] = [
  module(
    "extrasClients",
    ["rings", "rpc", "extrasStore?"],
    ({ config, machine, registry }, { rings, rpc, extrasStore: local }) => {
      const { maxInflightRequests, maxInflightBytes } = config.ingesterClient;
      const deps = {
        options: rpc.clientOptions,
        bulkhead: { inflightRequestsMax: maxInflightRequests, inflightBytesMax: maxInflightBytes },
        clock: machine.clock,
        metrics: exemplarMetadataCallMetrics(registry),
      };
      const poolOf = (ring: RingWatch): ExemplarMetadataPool => {
        const pool = new ExemplarMetadataPool(deps);
        ring.onChange(() =>
          pool.retain(new Set(ring.view.members.map(({ instance }) => instance.id))),
        );
        return pool;
      };
      const [ingesters, sidecars] = [poolOf(rings.ingester), poolOf(rings.sidecar)];
      const ownId = instanceId("ingester", config, machine.hostName);
      return {
        part: {
          ingesterFor: ({ instance: { id, address, registeredAtMs: epochMs } }) =>
            local !== undefined && id === ownId
              ? local
              : ingesters.clientFor({
                  instanceId: id,
                  address,
                  epochMs,
                  onRingDigest: (digest) => rings.catchUp.heard(id, digest),
                }),
          sidecarFor: ({ instance: { id, address } }) =>
            sidecars.clientFor({ component: "sidecar", instanceId: id, address }),
        },
        stop: async () => void (await Promise.all([ingesters.close(), sidecars.close()])),
      };
    },
  ),

  module(
    "extrasWriter",
    ["cluster", "rings", "extrasClients", "extrasStore?"],
    ({ config, machine, registry }, { cluster, rings, extrasClients, extrasStore }) => {
      const { clock, turns } = machine;
      const timeout = { clock, remoteTimeoutMs: config.distributor.remoteTimeoutMs };
      const send =
        cluster.isSingleProcess && extrasStore !== undefined
          ? sendToLocal(extrasStore, timeout)
          : sendToReplicas({
              ...timeout,
              ring: rings.ingester,
              clientFor: extrasClients.ingesterFor,
            });
      const metadataRetentionMs = config.ingester.metadataRetainPeriodMs;
      return { part: new ExtrasWriter({ send, clock, turns, registry, metadataRetentionMs }) };
    },
  ),
];
