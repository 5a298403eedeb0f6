/** Exemplars and metadata: their store in an ingester, and the clients that write and read them. */

import { randomId } from "../base/random.ts";
import { instanceId } from "../cluster/ring-names.ts";
import { ExtrasWriter } from "../distributor/extras-writer.ts";
import { IngesterExtras } from "../ingester/extras/ingester-extras.ts";
import { DeletedExemplars } from "../querier/sources/extras/deleted-exemplars.ts";
import { ExtrasReader } from "../querier/sources/extras/extras-reader.ts";
import type { ExtrasSource } from "../querier/sources/extras/extras-source.ts";
import { fromIngesters, lossWarnings } from "../querier/sources/extras/from-ingesters.ts";
import { fromSidecars } from "../querier/sources/extras/from-sidecars.ts";
import { ringLookBackMs } from "../querier/sources/ingesters/complete-since.ts";
import { exemplarLosses } from "../replication/losses.ts";
import { sendToLocal, sendToReplicas } from "../replication/push/extras.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import {
  ExemplarMetadataPool,
  exemplarMetadataPushRoute,
  exemplarMetadataReadRoutes,
} from "../rpc/http/exemplar-metadata-calls.ts";
import { exemplarMetadataCallMetrics } from "../rpc/metrics.ts";
import { type Module, moduleOf } from "./module.ts";
import { ingesterOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { localShare } from "./ring-shares.ts";

const module = moduleOf<Parts>();

const CHECKPOINT_BYTES = 16 * 1024 * 1024;

export const extrasStoreModule = module(
  "extrasStore",
  ["dataDir", "limits", "deletedTenants", "rings", "rpc", "ingester"],
  (
    { config, machine, registry },
    { limits, deletedTenants, rings, rpc, ingester: { member, publisher } },
  ) => {
    const { ingester, tsdb } = config;
    const { wal } = ingesterOptions(config);
    // With the WAL of samples, whose own loss the tokens file reveals.
    const endMark = { file: `${wal.directory}/~exemplars-end`, bootId: machine.bootId };
    const options = {
      // No tenant's name begins with "~", and 06bb0de ignores such folders.
      wal: { ...wal, endMark, directory: `${tsdb.dir}/~exemplars` },
      exemplarRetentionMs: tsdb.retentionPeriodMs,
      metadataRetentionMs: ingester.metadataRetainPeriodMs,
      exemplarsMaxBytes: ingester.maxExemplarsSizeBytes,
      metadataMaxBytes: ingester.maxMetadataSizeBytes,
      checkpointBytes: CHECKPOINT_BYTES,
    };
    const part = new IngesterExtras(options, {
      files: machine.fileSystem,
      turns: machine.turns,
      clock: machine.clock,
      logger: machine.logger.child({ component: "ingester" }),
      registry,
      limits,
      run: randomId(machine.random),
      deletedTenants,
      // No sample is gone, so this opens the same gap as a flushed disk.
      onDataLoss: () => member.reportLoss(true),
      onTenant: (tenant, isHeld) => publisher.noteExtras(tenant, isHeld),
      shareOf: (tenant, globalMax) =>
        localShare(globalMax, limits.forTenant(tenant), rings.ingester, tenant),
    });
    rpc.serve([
      exemplarMetadataPushRoute(part),
      ...exemplarMetadataReadRoutes("ingester", () => part),
    ]);
    return { part, start: () => part.start(), stop: () => part.stop() };
  },
);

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

export const extrasReaderModule = module(
  "extrasReader",
  [
    "limits",
    "bucket",
    "deletions",
    "deletedTenants",
    "cluster",
    "rings",
    "rpc",
    "queriers",
    "sidecarReads",
    "extrasClients",
    "extrasStore?",
    "sidecar?",
  ],
  ({ config, machine: { clock, turns } }, parts) => {
    const { limits, cluster, rings, rpc, extrasClients, extrasStore, sidecar } = parts;
    const ofRing = fromIngesters({
      clock,
      clientFor: extrasClients.ingesterFor,
      catchUpWith: (id) => rings.catchUp.with(id),
      losses: () => exemplarLosses(rings.ingester.descriptor),
      shardOf: (tenant) => {
        const { ingestionTenantShardSize, queryIngestersWithinMs } = limits.forTenant(tenant);
        const nowMs = clock.nowMs();
        const lookBackMs = ringLookBackMs(
          rings.ingester.view,
          Math.max(config.tsdb.retentionPeriodMs, queryIngestersWithinMs),
        );
        const size = config.querier.shuffleShardingIngestersEnabled ? ingestionTenantShardSize : 0;
        const view = rings.ingester.shard({ tenant, size, lookBack: { nowMs, lookBackMs } });
        return { view, sinceMs: nowMs - lookBackMs };
      },
    });
    const ingesters: ExtrasSource = async (tenant, request, read) => {
      if (cluster.isSingleProcess && extrasStore !== undefined) {
        const { descriptor, view, retainedSinceMs } = rings.ingester;
        const sinceMs = Math.max(retainedSinceMs, request.pushedSinceMs);
        for (const text of lossWarnings(view, exemplarLosses(descriptor), sinceMs)) {
          request.warn?.(text);
        }
        return [await read(extrasStore, request.signal)];
      }
      // A cluster of sidecars needs no ingesters.
      const areAbsent =
        rings.ingester.descriptor.size === 0 &&
        cluster.isSynced &&
        (rings.sidecar.view.members.length > 0 || sidecar !== undefined);
      return areAbsent ? [] : await ofRing(tenant, request, read);
    };
    const sidecars = fromSidecars({
      clock,
      sidecars: parts.sidecarReads.sidecars,
      clientFor: (member) =>
        sidecar !== undefined &&
        (sidecar.instanceId === member.instance.id || rpc.address === undefined)
          ? sidecar.extras(member.instance.id)
          : extrasClients.sidecarFor(member),
    });
    const bucket = parts.bucket.bucketFor("querier");
    return {
      part: new ExtrasReader({
        sources: [ingesters, sidecars],
        deleted: new DeletedExemplars({ deletions: parts.deletions, bucket, clock }),
        deletedTenants: parts.deletedTenants,
        deletions: parts.deletions,
        metadataRetentionMs: config.ingester.metadataRetainPeriodMs,
        queue: parts.queriers.newQueue(),
        limits,
        clock,
        turns,
      }),
    };
  },
);
