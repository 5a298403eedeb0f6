/** What the program is made of: a name for each module (modules.ts) and what it gives to those that need it. */

import type { QueryOverview } from "../api/api-server.ts";
import type { CardinalityAnalysis } from "../api/cardinality-analysis.ts";
import type { BucketIndexes } from "../blocks/bucket-indexes.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { KnownDeletions } from "../blocks/deletions/known-deletions.ts";
import type { DeletionChange } from "../blocks/deletions/series-deletions.ts";
import type { ObjectStorage } from "../bucket/object-storage.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Rings } from "../cluster/rings.ts";
import type { Rpc } from "../cluster/rpc.ts";
import type { CompactorDependencies } from "../compactor/compactor.ts";
import type { CompactorComponent } from "../compactor/component.ts";
import type { Overrides } from "../config/overrides.ts";
import type { DeletionLists } from "../distributor/deletion-lists.ts";
import type { Distributor } from "../distributor/distributor.ts";
import type { ExemplarMetadataSink } from "../distributor/exemplars-metadata/sink.ts";
import type { HaTracker } from "../distributor/ha-tracker/ha-tracker.ts";
import type { HttpServer } from "../http/server.ts";
import type { ExemplarMetadataStore } from "../ingester/exemplars-metadata/store.ts";
import type { Ingester } from "../ingester/ingester.ts";
import type { Lifecycler } from "../ingester/lifecycler.ts";
import type { TrafficMeter } from "../metering/traffic-meter.ts";
import type { QuerierComponent } from "../querier/component.ts";
import type { WithSidecarsDependencies } from "../querier/sources/sidecars/with-sidecars.ts";
import type { ExemplarMetadataService } from "../query/exemplar-metadata-service.ts";
import type { QueryFrontend } from "../query-frontend/frontend.ts";
import type { Queriers } from "../query-frontend/scheduler/component.ts";
import type { BucketGate } from "../replication/bucket-gate.ts";
import type { ExemplarStore } from "../replication/repair/local-data.ts";
import type { WriteRepairedBlock } from "../replication/repair/write-repaired-block.ts";
import type { RingMember } from "../replication/ring-member.ts";
import type { ReplicaStatePublisher } from "../replication/state-publisher.ts";
import type { Member } from "../ring/ring-view.ts";
import type { ExemplarMetadataClient, ExemplarMetadataReads } from "../rpc/exemplars-metadata.ts";
import type { IngesterReads } from "../rpc/ingester.ts";
import type { RuleConfigService, RulerClient } from "../rpc/ruler.ts";
import type { AllRulers } from "../ruler/all-rulers.ts";
import type { ClusterClock } from "../ruler/cluster-clock.ts";
import type { Ruler } from "../ruler/ruler.ts";
import type { RuleParser } from "../ruler/rules/parse-thread.ts";
import type { RuleSource } from "../ruler/store/source.ts";
import type { Sidecar } from "../sidecar/sidecar.ts";
import type { FailedPushes } from "../status/failed-pushes.ts";
import type { StoreGatewayComponent } from "../store-gateway/component.ts";
import type { Manifest } from "../tsdb/manifest.ts";
import type { UsagePageSource } from "../ui/usage/usage-page.ts";
import type { UsageRecorder } from "../usage/recorder.ts";
import type { Appender } from "../write/appender.ts";
import type { ObservedAppender } from "../write/observed-appender.ts";
import type { Caches } from "./caches.ts";
import type { TrafficGate } from "./traffic-gate.ts";

export interface Parts {
  readonly dataDir: undefined;
  readonly limits: Overrides;
  readonly bucket: ObjectStorage;
  /** What each tenant has in the bucket, for queriers and store-gateways of this process. */
  readonly bucketIndexes: BucketIndexes;
  readonly deletedTenants: DeletedTenants;
  readonly caches: Caches;
  readonly http: HttpServer;
  readonly failedPushes: FailedPushes;
  readonly gate: TrafficGate;
  readonly cluster: Cluster;
  readonly metricUsage: UsageRecorder;
  readonly metering: { readonly meter: TrafficMeter; readonly page?: UsagePageSource };
  readonly rings: Rings;
  readonly rpc: Rpc;
  readonly ingester: {
    readonly ingester: Ingester;
    readonly lifecycler: Lifecycler;
    readonly member: RingMember;
    readonly publisher: ReplicaStatePublisher;
    readonly writeRepairedBlock: WriteRepairedBlock;
  };
  readonly repair: undefined;
  /** The exemplars and metadata of this process's ingester. */
  readonly exemplarMetadataStore: ExemplarMetadataClient &
    ExemplarStore &
    Pick<ExemplarMetadataStore, "createdAtMs">;
  readonly exemplarMetadataClients: {
    readonly ingesterFor: (member: Member) => ExemplarMetadataClient;
    readonly sidecarFor: (member: Member) => ExemplarMetadataReads;
  };
  readonly exemplarMetadataWriter: ExemplarMetadataSink;
  readonly exemplarMetadataReader: ExemplarMetadataService;
  readonly ingesterRing: Lifecycler;
  readonly distributorRing: RingMember;
  /** Undefined: pairs are not followed. */
  readonly haTracker: HaTracker | undefined;
  readonly appender: ObservedAppender;
  readonly pendingDeletions: {
    /** The appender of pushes. */
    readonly appender: Appender;
    /** Also has the finished requests. */
    readonly history: DeletionLists;
    readonly learn: (tenant: string, change: DeletionChange) => void;
  };
  readonly distributor: Distributor;
  readonly storeGatewayRing: RingMember;
  readonly storeGateway: StoreGatewayComponent;
  readonly manifest: Manifest;
  readonly bucketGate: BucketGate;
  readonly deletions: KnownDeletions;
  readonly compactorRing: RingMember;
  readonly deletionConfirmations: CompactorDependencies["awaitedIngesters"];
  readonly compactor: CompactorComponent;
  readonly querierRing: RingMember;
  /** What clients of this process ask and have asked. */
  readonly queryOverview: QueryOverview;
  /** All ingesters of the ring as one. */
  readonly ingesterReads: IngesterReads;
  readonly querier: QuerierComponent;
  /** The querier of this process or, if it has none, those of others. */
  readonly queriers: Queriers;
  /** Answers in place of the querier, where there is one. */
  readonly queryFrontend: QueryFrontend;
  readonly queryApi: CardinalityAnalysis;
  readonly rulerRing: {
    readonly clock: ClusterClock;
    readonly member: RingMember;
    readonly activate: () => Promise<void>;
    readonly leave: () => Promise<void>;
  };
  readonly ruleSource: RuleSource;
  readonly ruler: Ruler;
  readonly ruleParser: RuleParser;
  /** Clients of the live rulers, by id. */
  readonly rulerPeers: {
    readonly live: (exceptId?: string) => Map<string, RulerClient & RuleConfigService>;
    readonly exist: () => boolean;
  };
  /** All rulers of the ring as one. */
  readonly rulers: AllRulers;
  readonly backfill: undefined;
  readonly rulerApi: undefined;
  readonly sidecar: Sidecar;
  /** All sidecars of the ring. */
  readonly sidecarReads: Pick<WithSidecarsDependencies, "local" | "sidecars" | "clientFor">;
  readonly pages: undefined;
  readonly traffic: undefined;
}
