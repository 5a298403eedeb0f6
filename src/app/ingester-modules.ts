/** The ingester, and what only a process with one has. */

import { readDeletionHistory, readRefusingDeletions } from "../blocks/deletions/deletions-store.ts";
import { sharesBucket } from "../bucket/open-bucket.ts";
import { mustShareBucket } from "../bucket/shared-bucket.ts";
import { instanceId, volumeFiles } from "../cluster/ring-names.ts";
import { localMetricLimit, localSeriesMax, tenantViews } from "../cluster/ring-shares.ts";
import { instanceAddress } from "../cluster/rings.ts";
import { Ingester } from "../ingester/ingester.ts";
import { registerLifecycleRoutes } from "../ingester/lifecycle-routes.ts";
import { Lifecycler } from "../ingester/lifecycler.ts";
import { ingesterMetrics, shippingMetrics } from "../ingester/metrics.ts";
import { keptSinceMs } from "../model/retention.ts";
import { confirmerOf } from "../replication/deletion-confirmations.ts";
import { ARRIVAL_CALLS } from "../rpc/calls/arrivals.ts";
import { DELETION_CALLS, DELETION_LIST_CALLS } from "../rpc/calls/deletions.ts";
import { MARKER_CALLS } from "../rpc/calls/markers.ts";
import { SENDERS_CALLS } from "../rpc/calls/status.ts";
import { routesOf } from "../rpc/http/call.ts";
import { headChunkMetrics } from "../tsdb/head-chunks/metrics.ts";
import { walMetrics } from "../tsdb/wal/metrics.ts";
import { serveClusterFlush } from "./cluster-flush.ts";
import { exemplarMetadataStoreModule } from "./exemplar-metadata-store-module.ts";
import { markNewWal } from "./listen-address.ts";
import { type Module, moduleOf } from "./module.ts";
import { ingesterOptions, lifecyclerOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { repairModule } from "./repair-module.ts";
import { replayText } from "./replay-text.ts";
import { bucketRecords, isFlushed, statePublisher } from "./state-publisher.ts";

const module = moduleOf<Parts>();

export const ingesterModules: readonly Module<Parts>[] = [
  module(
    "ingester",
    [
      "dataDir",
      "manifest",
      "limits",
      "bucket",
      "bucketGate",
      "deletedTenants",
      "cluster",
      "rings",
      "rpc",
      "http",
    ],
    (context, parts) => {
      const { config, machine, registry } = context;
      const { limits, bucket, bucketGate, manifest, rings, rpc } = parts;
      const cuts = machine.openCutThread();
      const isSingleProcess = parts.cluster.isSingleProcess;
      const isBucketRead = (): boolean =>
        isSingleProcess || (sharesBucket(context) && bucketGate.mismatch === undefined);
      const endMark = { file: volumeFiles(config).changingFile, bootId: machine.bootId };
      const part: Ingester = new Ingester(ingesterOptions(config, endMark), {
        ...machine,
        files: machine.fileSystem,
        logger: machine.logger.child({ component: "ingester" }),
        limits,
        seriesMax: (tenant) => localSeriesMax(limits.forTenant(tenant), rings.ingester, tenant),
        perMetric: (tenant) =>
          localMetricLimit(limits.forTenant(tenant), rings.ingester, tenant, config.ingester),
        ring: {
          instanceId: instanceId("ingester", config, machine.hostName),
          shard: tenantViews(rings.ingester, limits),
        },
        instanceLimits: () => limits.instanceLimits.ingester,
        metrics: ingesterMetrics(registry, () => part.gauges),
        walMetrics: walMetrics(registry),
        chunkMetrics: headChunkMetrics(registry),
        writeCut: cuts.writeCut,
        manifest: parts.manifest,
        admitPush: (tenant) => lifecycler.admitPush(tenant),
        onDataLoss: (isUploaded = false) => member.reportLoss(isUploaded && isBucketRead()),
        publishDropped: (dropped) => publisher.publishDropped(dropped),
        hasReplicas: !isSingleProcess && rings.ingester.view.options.replicationFactor > 1,
        wasFlushed: () => member.earlierTokens?.isFlushed === true,
        peerSamples: rings.peerSamples(limits, rpc.ingesterFor),
        deletedTenants: parts.deletedTenants,
        trust: bucketGate,
        storage: {
          bucket: bucket.bucketFor("ingester"),
          afterUpload: (tenant, meta) => {
            coverage.noteUpload(tenant, meta);
            records.noteUpload();
          },
          keptSinceMs: (tenant) => keptSinceMs(limits, tenant, machine.clock.nowMs()),
          metrics: shippingMetrics(registry, () => part.oldestUnshippedMs),
        },
      });
      rpc.serveIngester(part, () => lifecycler.epochMs);
      rpc.serve(routesOf(MARKER_CALLS, part));
      rpc.serve(routesOf(ARRIVAL_CALLS, part));
      rpc.serve(routesOf(DELETION_CALLS, confirmerOf(part.localData)));
      rpc.serve(
        routesOf(SENDERS_CALLS, { senders: async (tenant) => part.senderProgress(tenant) }),
      );
      rpc.serve(
        routesOf(DELETION_LIST_CALLS, {
          pendingDeletions: (tenant, signal) =>
            readRefusingDeletions(bucket.bucketFor("ingester"), tenant, signal),
          deletionHistory: (tenant, signal) =>
            readDeletionHistory(bucket.bucketFor("ingester"), tenant, signal),
        }),
      );
      const member = rings.ingesterMember(() => isBucketRead() && isFlushed(part));
      const own = { rings, member, ingester: part, limits, isSingleProcess };
      const { records, coverage } = bucketRecords(
        context,
        { ...own, manifest, gate: bucketGate, url: () => parts.http.url },
        bucket.bucketFor("ingester"),
      );
      const options = { ...lifecyclerOptions(config), sharesBucket: sharesBucket(context) };
      const publisher = statePublisher(
        context,
        { ...own, deletedTenants: parts.deletedTenants },
        bucket.bucketFor("ingester"),
      );
      const lifecycler: Lifecycler = new Lifecycler(options, {
        ...machine,
        files: machine.fileSystem,
        logger: machine.logger.child({ component: "ingester" }),
        ingester: part,
        member,
        publisher,
        records,
        coverage,
        isBucketAgreed: isBucketRead,
      });
      return {
        part: {
          ingester: part,
          lifecycler,
          member,
          publisher,
          writeRepairedBlock: cuts.writeRepairedBlock,
        },
        start: async () => {
          await lifecycler.enter(instanceAddress(context, "ingester", rpc.address));
          await bucketGate.publishAs(member);
          await mustShareBucket(context, parts, "entered").catch(async (error: unknown) => {
            // A new member leaves no trace, so that its bucket's ID does not count at later starts.
            if (member.instance?.hasData === false) await member.leave({ unregister: true });
            throw error;
          });
          await markNewWal(config, machine.fileSystem);
          await part.start();
        },
        stop: async () => {
          await part.stop({ flush: lifecycler.needsFlush });
          await coverage.stop();
          await cuts.close();
        },
        discard: () => cuts.close(),
        progress: () => replayText(part.status.replay),
      };
    },
  ),

  exemplarMetadataStoreModule,

  repairModule,

  module(
    "ingesterRing",
    ["ingester", "exemplarMetadataStore", "repair", "http", "bucket", "rings", "rpc"],
    ({ machine }, parts) => {
      const { lifecycler } = parts.ingester;
      parts.http.routes((app) => registerLifecycleRoutes(app, lifecycler));
      serveClusterFlush(parts, machine.clock);
      return {
        part: lifecycler,
        start: () => lifecycler.ready(),
        stop: () => lifecycler.leave(),
        progress: () => lifecycler.progress,
      };
    },
  ),
];
