/** Reads exemplars and metadata from ingesters and sidecars. */

import { DeletedExemplars } from "../querier/sources/exemplars-metadata/deleted-exemplars.ts";
import {
  fromIngesters,
  lossWarnings,
} from "../querier/sources/exemplars-metadata/from-ingesters.ts";
import { fromSidecars } from "../querier/sources/exemplars-metadata/from-sidecars.ts";
import { ExemplarMetadataReader } from "../querier/sources/exemplars-metadata/reader.ts";
import type { ExemplarMetadataSource } from "../querier/sources/exemplars-metadata/source.ts";
import { ringLookBackMs } from "../querier/sources/ingesters/complete-since.ts";
import { withSidecarPairs } from "../querier/sources/sidecars/pair-limits.ts";
import { WithSidecars } from "../querier/sources/sidecars/with-sidecars.ts";
import { exemplarLosses } from "../replication/losses.ts";
import { moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

export const exemplarMetadataReaderModule = module(
  "exemplarMetadataReader",
  [
    "limits",
    "bucket",
    "deletions",
    "deletedTenants",
    "cluster",
    "rings",
    "rpc",
    "bucketIndexes",
    "ingesterReads",
    "queriers",
    "sidecarReads",
    "exemplarMetadataClients",
    "exemplarMetadataStore?",
    "sidecar?",
  ],
  ({ config, machine: { clock, slicer } }, parts) => {
    const { limits, cluster, rings, rpc, exemplarMetadataClients, exemplarMetadataStore, sidecar } =
      parts;
    const ofRing = fromIngesters({
      clock,
      clientFor: exemplarMetadataClients.ingesterFor,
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
    const ingesters: ExemplarMetadataSource = async (tenant, request, read) => {
      if (cluster.isSingleProcess && exemplarMetadataStore !== undefined) {
        const { descriptor, view, retainedSinceMs } = rings.ingester;
        const sinceMs = Math.max(retainedSinceMs, request.pushedSinceMs);
        for (const text of lossWarnings(view, exemplarLosses(descriptor), sinceMs)) {
          request.warn?.(text);
        }
        return [await read(exemplarMetadataStore, request.signal)];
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
          ? sidecar.exemplarsAndMetadata(member.instance.id)
          : exemplarMetadataClients.sidecarFor(member),
    });
    const bucket = parts.bucket.bucketFor("querier");
    const stored = new WithSidecars({
      ...parts.sidecarReads,
      others: parts.ingesterReads,
      deletedTenants: parts.deletedTenants,
      indexes: parts.bucketIndexes,
      clock,
    });
    const { querier } = parts.queriers;
    return {
      part: new ExemplarMetadataReader({
        sources: [ingesters, sidecars],
        deleted: new DeletedExemplars({ deletions: parts.deletions, bucket, clock }),
        deletedMetrics: { deletions: parts.deletions, stored, querier, clock },
        querier,
        deletedTenants: parts.deletedTenants,
        deletions: parts.deletions,
        metadataRetentionMs: config.ingester.metadataRetainPeriodMs,
        queue: parts.queriers.newQueue(),
        limits: withSidecarPairs(limits, parts.sidecarReads.sidecars, parts.bucketIndexes),
        clock,
        slicer,
      }),
    };
  },
);
