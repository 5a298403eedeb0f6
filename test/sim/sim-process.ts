/**
 * One process of the simulated cluster, made of the parts that the program is made of (src/cluster/cluster.ts, rings.ts): only
 * the HTTP servers are missing, and RPC is a call over the simulated network.
 */

import assert from "node:assert/strict";
import { Registry } from "prom-client";
import {
  bucketIndexesOptions,
  ingesterOptions,
  lifecyclerOptions,
  storeGatewayOptions,
} from "../../src/app/options.ts";
import { bucketRecords, statePublisher } from "../../src/app/state-publisher.ts";
import { must } from "../../src/base/assert.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { BlockOwners } from "../../src/blocks/block-owners.ts";
import { BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { sharesBucket } from "../../src/bucket/open-bucket.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { volumeFiles } from "../../src/cluster/ring-names.ts";
import { Rings } from "../../src/cluster/rings.ts";
import type { Compactor } from "../../src/compactor/compactor.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { Distributor } from "../../src/distributor/distributor.ts";
import { HaTracker } from "../../src/distributor/ha-tracker/ha-tracker.ts";
import { HA_TRACKER_DEFAULTS } from "../../src/distributor/ha-tracker/options.ts";
import { REPLICA_VALUE } from "../../src/distributor/ha-tracker/replica-value.ts";
import { DISTRIBUTOR_DEFAULTS } from "../../src/distributor/options.ts";
import { Ingester } from "../../src/ingester/ingester.ts";
import { Lifecycler } from "../../src/ingester/lifecycler.ts";
import { ingesterMetrics, shippingMetrics } from "../../src/ingester/metrics.ts";
import type { LimitsSource } from "../../src/model/limits.ts";
import type { Bucket } from "../../src/objstore/bucket.ts";
import { guarded } from "../../src/objstore/guarded.ts";
import type { Context } from "../../src/process/context.ts";
import { ingesterReadMetrics } from "../../src/querier/metrics.ts";
import { allSamples, gatewaysOfRing } from "../../src/querier/sources/all-samples.ts";
import { IngesterQueryable } from "../../src/querier/sources/ingesters/ingester-queryable.ts";
import { watchBucketChanges } from "../../src/replication/bucket-changes.ts";
import { BucketGate, bucketSection } from "../../src/replication/bucket-gate.ts";
import { confirmerOf } from "../../src/replication/deletion-confirmations.ts";
import { ReplicatedAppender } from "../../src/replication/push/replicated-appender.ts";
import { ringDigest } from "../../src/replication/ring-digest.ts";
import type { RingMember } from "../../src/replication/ring-member.ts";
import { RingWriters } from "../../src/replication/ring-writers.ts";
import { REPLICA_RING_VALUE } from "../../src/replication/rules.ts";
import type { ReplicaStatePublisher } from "../../src/replication/state-publisher.ts";
import type { Member } from "../../src/ring/ring-view.ts";
import type { IngesterClient } from "../../src/rpc/ingester.ts";
import type { Notification } from "../../src/ruler/notify/types.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { StoreGatewayComponent } from "../../src/store-gateway/component.ts";
import { UndiciClient } from "../../src/sys/http-client.ts";
import { headChunkMetrics } from "../../src/tsdb/head-chunks/metrics.ts";
import { Manifest } from "../../src/tsdb/manifest.ts";
import { walMetrics } from "../../src/tsdb/wal/metrics.ts";
import { newAppenderMetrics } from "../../src/write/metrics.ts";
import { workersOn } from "../compactor/fixture.ts";
import { cutHere } from "../testkit/cut-here.ts";
import type { MemoryBucket } from "../testkit/memory-bucket.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import type { SimNetwork } from "../testkit/sim-network.ts";
import { NO_OVERVIEW } from "./no-overview.ts";
import type { Retirement } from "./operation-plan.ts";
import { ProcessNetwork } from "./process-network.ts";
import { ProcessClock, type SimClock } from "./sim-clock.ts";
import { simCompactor, withDeletions } from "./sim-compactor.ts";
import { type SimRepair, simRepair } from "./sim-repair.ts";
import type { ServingEndpoint, SimRpc } from "./sim-rpc.ts";
import { SimRuler } from "./sim-ruler.ts";

const DEFAULTS = defaultConfig();

export type Role = "ingester" | "distributor" | "querier" | "store-gateway" | "compactor";

export interface SimProcessOptions {
  readonly name: string;
  readonly role: Role;
  readonly host: string;
  readonly config: Config;
  /** A single process: an ingester with a distributor, and no gossip. */
  readonly isAlone: boolean;
  readonly seed: number;
  readonly skewMs: number;
  readonly disk: MemoryFileSystem;
  readonly volumeId: string;
}

export interface SimMachine {
  readonly clock: SimClock;
  readonly network: SimNetwork;
  readonly rpc: SimRpc;
  readonly bucket: MemoryBucket;
  readonly logger: Logger;
  /** What rulers have sent, each with the time on its ruler's clock. */
  readonly notifications: (Notification & { readonly atMs: number })[];
}

export const RPC_PORT = 9095;

export class SimProcess {
  readonly options: SimProcessOptions;
  readonly clock: ProcessClock;
  readonly cluster: Cluster;
  readonly rings: Rings;
  readonly distributor: Distributor | undefined;
  readonly queryable: Queryable | undefined;
  readonly ruler: SimRuler | undefined;
  readonly compactor: Compactor | undefined;
  readonly #gateway: StoreGatewayComponent | undefined;
  #tenantLimits: Config["limits"];
  readonly #ingester: Ingester | undefined;
  readonly #repair: SimRepair | undefined;
  readonly #lifecycler: Lifecycler | undefined;
  #publisher: ReplicaStatePublisher | undefined;
  readonly #ingesterMember: RingMember | undefined;
  readonly #member: RingMember | undefined;
  readonly #machine: SimMachine;
  readonly #bucketGate: BucketGate;
  readonly bucket: Bucket;
  readonly #manifest: Manifest;
  #records: ReturnType<typeof bucketRecords> | undefined;
  #served: ServingEndpoint | undefined;
  #haTracker: HaTracker | undefined;
  readonly #registry = new Registry();

  constructor(options: SimProcessOptions, machine: SimMachine) {
    this.options = options;
    this.#machine = machine;
    this.clock = new ProcessClock(machine.clock, options.skewMs);
    this.#tenantLimits = options.config.limits;
    const context = this.#context();
    this.cluster = new Cluster(context, [REPLICA_RING_VALUE, REPLICA_VALUE]);
    this.rings = new Rings(context, this.cluster);
    const {
      config,
      machine: { logger },
    } = context;
    this.#manifest = new Manifest(config.tsdb.dir, { files: options.disk, logger });
    const disk = {
      section: this.#manifest.section("bucket", bucketSection),
      newId: () => `${options.name} ${options.seed}`,
      hasUnseenDeletions: async () => false,
    };
    this.#bucketGate = new BucketGate({
      bucket: machine.bucket,
      disk: options.role === "ingester" ? disk : undefined,
      isShared: !options.isAlone,
      ring: this.rings.ingester,
      cluster: this.cluster,
      onHealth: () => undefined,
      clock: this.clock,
    });
    this.bucket = guarded(machine.bucket, () => this.#bucketGate);
    switch (options.role) {
      case "ingester": {
        const member = this.rings.ingesterMember();
        this.#ingesterMember = member;
        this.#ingester = this.#newIngester(context, member);
        this.#lifecycler = this.#newLifecycler(context, this.#ingester, member);
        if (options.isAlone) this.distributor = this.#newDistributor(context);
        else if (options.config.ingester.repair.enabled) {
          this.#repair = this.#newRepair(context, this.#ingester, member);
        }
        if (options.config.target.includes("ruler")) this.ruler = this.#newRuler(context);
        break;
      }
      case "distributor":
        this.#member = this.rings.serviceMember("distributor");
        this.distributor = this.#newDistributor(context);
        break;
      case "querier":
        this.#member = this.rings.serviceMember("querier");
        this.queryable = withDeletions(this.#newQueryable(context), context, this.bucket);
        break;
      case "compactor":
        this.compactor = simCompactor(context, this, machine.rpc);
        break;
      case "store-gateway":
        this.#member = this.rings.shardingMember("storeGateway");
        this.#gateway = this.#newGateway(context);
        break;
    }
  }

  get address(): string {
    return `${this.options.host}:${RPC_PORT}`;
  }

  get endpoint(): { readonly host: string; readonly clock: ProcessClock } {
    return { host: this.options.host, clock: this.clock };
  }

  async start(): Promise<void> {
    await this.cluster.start();
    await this.rings.start();
    this.#served = {
      ...this.endpoint,
      ingester: this.#ingester,
      gateway: this.#gateway?.gateway,
      repair: this.#repair?.source,
      confirmer: this.#ingester && confirmerOf(this.#ingester.localData),
      epochMs: () => this.#lifecycler?.epochMs,
      ringDigest: () => ringDigest(this.rings.ingester.view),
    };
    this.#machine.rpc.serve(this.address, this.#served);
    await this.options.disk.makeDirectory("data");
    await this.ruler?.enter(this.address);
    await this.#manifest.load();
    await this.#bucketGate.start(true);
    if (this.#ingester !== undefined && this.#lifecycler !== undefined) {
      await this.#lifecycler.enter(this.address);
      await this.#bucketGate.publishAs(this.#ingesterMember!);
      await this.#ingester.start();
      await this.#repair?.repair.start();
      await this.#lifecycler.ready();
    }
    await this.#member?.enter(this.address);
    await this.#member?.ready();
    await this.#gateway?.start();
    await this.compactor?.start();
    this.#haTracker?.start();
    this.distributor?.start();
    this.ruler?.ruler.start();
  }

  /** The result of the work, or undefined if the process dies first. */
  unlessKilled<T>(work: Promise<T>): Promise<T | undefined> {
    return Promise.race([work, this.clock.death]);
  }

  /** As a change of the runtime configuration. */
  setShardSize(ingestionTenantShardSize: number): void {
    this.#tenantLimits = { ...this.#tenantLimits, ingestionTenantShardSize };
  }

  /** Takes the ingester out of service for good, and stops. */
  async retire(how: Retirement): Promise<void> {
    const lifecycler = must(this.#lifecycler, "only ingesters are retired");
    if (this.options.disk.capacityBytes < Infinity || this.#ingester?.localData.wal().blocked) {
      // A flush is refused until the WAL has retried its write, which it does every second.
      this.options.disk.capacityBytes = Infinity;
      await new Promise<void>((resolve) => void this.clock.after(1_100, resolve));
    }
    if (how === "read-only") {
      lifecycler.setReadOnly(true);
      await new Promise<void>((resolve) => void this.clock.after(1_000, resolve));
    }
    await (how === "shutdown" ? lifecycler.shutdown() : lifecycler.prepareShutdown());
    await this.stop();
  }

  /** As SIGTERM: in the order of src/app/modules.ts. */
  async stop(): Promise<void> {
    this.options.disk.capacityBytes = Infinity;
    await this.ruler?.stop();
    this.distributor?.stop();
    this.#haTracker?.stop();
    await this.#gateway?.stop();
    await this.compactor?.stop();
    await this.#member?.leave({ unregister: true });
    await this.#lifecycler?.leave();
    await this.#repair?.repair.stop();
    await this.#ingester?.stop();
    await this.#records?.coverage.stop();
    this.#bucketGate.stop();
    this.rings.stop();
    await this.cluster.stop();
  }

  /** As SIGKILL: nothing runs any more, connections are reset. The disk is as it was. */
  kill(): void {
    this.clock.kill();
    this.#machine.network.crash(this.options.host);
    if (this.#served !== undefined) this.#machine.rpc.died(this.#served);
  }

  /** The ingester itself, to look at what it holds. */
  get ingester(): Ingester | undefined {
    return this.#ingester;
  }

  #context(): Context {
    const { config, seed, host, name, disk } = this.options;
    const { network, logger } = this.#machine;
    return {
      config,
      explicit: new Set(this.options.isAlone ? [] : ["memberlist.join_members"]),
      registry: this.#registry,
      overview: NO_OVERVIEW,
      machine: {
        clock: this.clock,
        random: new SeededRandom(seed),
        fileSystem: disk,
        network: new ProcessNetwork(network.host(host), this.clock),
        hostName: name,
        volumeId: async () => this.options.volumeId,
        logger: logger.child({ process: name }),
        lockDirectory: async () => ({ release: async () => undefined }),
        openCutThread: () => cutHere(disk),
        compactionWorkers: workersOn(disk),
        httpClient: new UndiciClient(),
        openS3: () => assert.fail("parts are handed the bucket"),
      },
    };
  }

  get #limits(): LimitsSource {
    return { forTenant: () => this.#tenantLimits, version: 1 };
  }

  readonly #clientFor = (member: Member): IngesterClient =>
    this.#machine.rpc.client(this.endpoint, member.instance, (digest) =>
      this.rings.catchUp.heard(member.instance.id, digest),
    );

  #newIngester({ config, machine }: Context, member: RingMember): Ingester {
    const endMark = { file: volumeFiles(config).changingFile, bootId: this.options.volumeId };
    const ingester: Ingester = new Ingester(ingesterOptions(config, endMark), {
      files: this.options.disk,
      manifest: this.#manifest,
      trust: this.#bucketGate,
      clock: this.clock,
      random: machine.random,
      logger: machine.logger,
      limits: this.#limits,
      instanceLimits: () => DEFAULTS.ingester.instanceLimits,
      metrics: ingesterMetrics(this.#registry, () => ingester.gauges),
      walMetrics: walMetrics(this.#registry),
      chunkMetrics: headChunkMetrics(this.#registry),
      writeCut: machine.openCutThread().writeCut,
      admitPush: (tenant) => this.#lifecycler?.admitPush(tenant),
      peerSamples: this.rings.peerSamples(this.#limits, this.#clientFor),
      onDataLoss: () => member.reportLoss(),
      publishDropped: async (dropped) => await this.#publisher?.publishDropped(dropped),
      storage: {
        bucket: this.bucket,
        afterUpload: (tenant, meta) => {
          this.#records?.coverage.noteUpload(tenant, meta);
          this.#records?.records.noteUpload();
        },
        metrics: shippingMetrics(this.#registry, () => ingester.oldestUnshippedMs),
      },
    });
    return ingester;
  }

  #newLifecycler(context: Context, ingester: Ingester, member: RingMember): Lifecycler {
    const { rings, options } = this;
    const own = { rings, member, ingester, isSingleProcess: options.isAlone, limits: this.#limits };
    const publisher = statePublisher(context, own, this.bucket);
    this.#publisher = publisher;
    this.#records = bucketRecords(
      context,
      { ...own, manifest: this.#manifest, gate: this.#bucketGate },
      this.bucket,
    );
    return new Lifecycler(
      { ...lifecyclerOptions(context.config), sharesBucket: sharesBucket(context) },
      {
        ...context.machine,
        ingester,
        member,
        publisher,
        ...this.#records,
        isBucketAgreed: () => this.#bucketGate.mismatch === undefined,
        files: options.disk,
      },
    );
  }

  #newRepair(context: Context, ingester: Ingester, member: RingMember): SimRepair {
    const [{ rpc }, bucket] = [this.#machine, this.bucket];
    return simRepair(context, ingester, {
      limits: this.#limits,
      bucket,
      ring: this.rings.ingester,
      member,
      unreachable: () => new Set(this.cluster.reachability?.failing().keys()),
      connect: ({ instance }) => ({
        ...rpc.repair(this.endpoint, instance),
        close: async () => {},
      }),
    });
  }

  #newIndexes({ config, machine, registry }: Context): BucketIndexes {
    return new BucketIndexes(bucketIndexesOptions(config), {
      ...machine,
      registry,
      bucket: this.bucket,
      changes: watchBucketChanges(this.rings.ingester, this.clock),
    });
  }

  #newGateway(context: Context): StoreGatewayComponent {
    const { config, machine, registry } = context;
    const owners = new BlockOwners(this.rings.storeGateway, this.#limits);
    return new StoreGatewayComponent(storeGatewayOptions(config), {
      ...machine,
      registry,
      files: this.options.disk,
      bucket: this.bucket,
      indexes: this.#newIndexes(context),
      ring: { owners, instanceId: this.options.name },
    });
  }

  #newDistributor({ config, machine }: Context): Distributor {
    const { remoteTimeoutMs } = config.distributor;
    if (config.limits.acceptHaSamples) {
      this.#haTracker = new HaTracker(HA_TRACKER_DEFAULTS, {
        ...machine,
        registry: this.#registry,
        limits: this.#limits,
        store: this.cluster.store,
        storedSinceMs: () => this.rings.storedSinceMs,
      });
    }
    return new Distributor(
      { ...DISTRIBUTOR_DEFAULTS, remoteTimeoutMs },
      {
        clock: this.clock,
        random: machine.random,
        logger: machine.logger,
        registry: this.#registry,
        limits: this.#limits,
        instanceLimits: () => DEFAULTS.distributor.instanceLimits,
        ha: this.#haTracker && {
          tracker: this.#haTracker,
          writers: new RingWriters({
            ring: this.rings.ingester,
            clientFor: this.#clientFor,
            clock: this.clock,
            remoteTimeoutMs,
            shardSize: (tenant) => this.#limits.forTenant(tenant).ingestionTenantShardSize,
          }),
        },
        appender: this.#newAppender(config),
      },
    );
  }

  #newAppender(config: Config): ReplicatedAppender {
    return new ReplicatedAppender({
      ring: this.rings.ingester,
      clientFor: this.#clientFor,
      clock: this.clock,
      metrics: newAppenderMetrics(this.#registry),
      remoteTimeoutMs: config.distributor.remoteTimeoutMs,
    });
  }

  #newRuler(context: Context): SimRuler {
    const [{ notifications, rpc }, indexes] = [this.#machine, this.#newIndexes(context)];
    return new SimRuler(context, this, {
      limits: this.#limits,
      indexes,
      clientFor: ({ instance }) => rpc.arrivals(this.endpoint, instance),
      queryable: this.#newQueryable(context, indexes),
      appender: this.#newAppender(context.config),
      notify: (alert) => void notifications.push({ ...alert, atMs: this.clock.nowMs() }),
    });
  }

  #newQueryable(context: Context, indexes = this.#newIndexes(context)): Queryable {
    const { rings, clock } = this;
    const ingesters = new IngesterQueryable(
      {},
      {
        ring: rings.ingester,
        clientFor: this.#clientFor,
        catchUpWith: (id) => rings.catchUp.with(id),
        limits: this.#limits,
        clock,
        metrics: ingesterReadMetrics(this.#registry),
      },
    );
    return allSamples(
      { ingesterRetentionMs: context.config.tsdb.retentionPeriodMs },
      {
        ingesters,
        ingesterRing: rings.ingester,
        lossWarning: (minTimeMs) => this.#bucketGate.warningFrom(minTimeMs),
        indexes,
        gatewaysFor: gatewaysOfRing(new BlockOwners(rings.storeGateway, this.#limits), {
          clientFor: ({ instance }) => this.#machine.rpc.gateway(this.endpoint, instance),
          isAvoided: () => false,
        }),
        clock,
        registry: this.#registry,
      },
    );
  }
}
