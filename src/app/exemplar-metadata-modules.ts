/** The clients that write and read exemplars and metadata. */

import { instanceId } from "../cluster/ring-names.ts";
import {
  INGESTER_EXEMPLAR_CALLS,
  SIDECAR_EXEMPLAR_CALLS,
} from "../rpc/calls/exemplars-metadata.ts";
import { pushBulkhead } from "../rpc/guard.ts";
import { connect } from "../rpc/http/rpc-client.ts";
import { poolOf, RpcPool } from "../rpc/http/rpc-pool.ts";
import { exemplarMetadataCallMetrics } from "../rpc/metrics.ts";
import { moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

export const exemplarMetadataClientsModule = module(
  "exemplarMetadataClients",
  ["rings", "rpc", "exemplarMetadataStore?"],
  ({ config, machine, registry }, { rings, rpc, exemplarMetadataStore: local }) => {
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
      stop: async () => {
        await Promise.all([ingesters.close(), sidecars.close()]);
      },
    };
  },
);
