/** Exemplars and metadata: their store in an ingester, and the clients that write and read them. */

import { instanceId } from "../cluster/ring-names.ts";
import { ExtrasWriter } from "../distributor/extras-writer.ts";
import { sendToLocal, sendToReplicas } from "../replication/push/extras.ts";
import {
  INGESTER_EXEMPLAR_CALLS,
  SIDECAR_EXEMPLAR_CALLS,
} from "../rpc/calls/exemplars-metadata.ts";
import { pushBulkhead } from "../rpc/guard.ts";
import { connect } from "../rpc/http/rpc-client.ts";
import { poolOf, RpcPool } from "../rpc/http/rpc-pool.ts";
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
      const limits = {
        inflightRequestsMax: maxInflightRequests,
        inflightBytesMax: maxInflightBytes,
      };
      const deps = { clock: machine.clock, metrics: exemplarMetadataCallMetrics(registry) };
      const ingesters = new RpcPool((peer) =>
        connect(INGESTER_EXEMPLAR_CALLS, peer, rpc.clientOptions(), {
          ...deps,
          intercept: pushBulkhead(peer.instanceId, limits, machine),
        }),
      );
      const sidecars = poolOf(SIDECAR_EXEMPLAR_CALLS, "sidecar", rpc.clientOptions, deps);
      ingesters.follow(rings.ingester);
      sidecars.follow(rings.sidecar);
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
            sidecars.clientFor({ instanceId: id, address }),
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
