import assert from "node:assert/strict";
import { must } from "../../src/base/assert.ts";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import type { Limits, LimitsSource } from "../../src/model/limits.ts";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { peerSamples } from "../../src/replication/peer-samples.ts";
import type { ExemplarStore } from "../../src/replication/repair/local-data.ts";
import { type RepairMetrics, repairMetrics } from "../../src/replication/repair/metrics.ts";
import type { RepairOptions } from "../../src/replication/repair/options.ts";
import { RepairSource } from "../../src/replication/repair/repair-source.ts";
import { ReplicaRepair } from "../../src/replication/repair/replica-repair.ts";
import { type RestartSafety, restartSafety } from "../../src/replication/restart-safety.ts";
import { REPLICA_RULES } from "../../src/replication/rules.ts";
import type { RepairState } from "../../src/replication/state/repair.ts";
import { stateOf, withState } from "../../src/replication/state.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { Ring } from "../../src/ring/ring.ts";
import type { RepairPageRequest } from "../../src/rpc/repair.ts";
import { grow } from "../ring/fixture.ts";
import { cutHere } from "../testkit/cut-here.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import type { BatchSeries } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";

export const HOUR_MS = 3_600_000;

export interface RepairNode {
  readonly fixture: IngesterFixture;
  readonly source: RepairSource;
  readonly repair: ReplicaRepair;
  readonly metrics: RepairMetrics;
  readonly deletedTenants: DeletedTenants;
}

export interface RepairClusterOptions {
  readonly count?: number;
  readonly replicationFactor?: number;
  readonly limits?: Partial<Limits>;
  readonly instanceLimits?: FixtureOptions["instanceLimits"];
  readonly repair?: Partial<RepairOptions>;
  readonly exemplarsOf?: (id: string) => ExemplarStore;
}

/** Ingesters with their repair, on virtual time and disks in memory. They share one ring, without gossip. */
export class RepairCluster {
  readonly clock = new TestClock();
  readonly bucket = new MemoryBucket(this.clock);
  readonly ring: Ring;
  /** Called before each page is served; may throw. */
  onPage: (from: string, to: string, tenant: string, request: RepairPageRequest) => unknown = () =>
    undefined;
  /** Called before each block of copies is written. */
  onWrite: () => unknown = () => undefined;
  /** As gossip would say. */
  unreachable: ReadonlySet<string> = new Set();
  readonly #options: RepairClusterOptions;
  readonly #instances = new Map<string, Instance>();
  readonly #nodes = new Map<string, RepairNode>();
  readonly #disks = new Map<string, MemoryFileSystem>();
  readonly #shardSizes = new Map<string, number>();
  #starts = 0;

  private constructor(options: RepairClusterOptions) {
    this.#options = options;
    this.ring = new Ring({
      replicas: REPLICA_RULES,
      replicationFactor: options.replicationFactor ?? 3,
      zoneAware: false,
      heartbeatTimeoutMs: Infinity,
      shardsMax: 10,
    });
  }

  /** The ingesters are called "a", "b", and so on. */
  static async start(options: RepairClusterOptions = {}): Promise<RepairCluster> {
    const cluster = new RepairCluster(options);
    for (const [index, one] of grow({ count: options.count ?? 3, tokenCount: 16 }).entries()) {
      const id = String.fromCharCode(97 + index);
      cluster.#instances.set(id, { ...one, id, metadata: OWN_CAPABILITIES });
    }
    for (const id of cluster.#instances.keys()) await cluster.start(id);
    await cluster.untilSafe();
    return cluster;
  }

  node(id: string): RepairNode {
    return must(this.#nodes.get(id), `${id} runs`);
  }

  change(id: string, changes: Partial<Instance>): void {
    const before = must(this.#instances.get(id), `${id} is in the ring`);
    this.#instances.set(id, { ...before, ...changes, heartbeatMs: this.clock.nowMs() });
    this.ring.update(new Map(this.#instances), this.clock.nowMs());
  }

  /** Adds the tombstone of an ingester that has left just now. */
  addDeparture(id: string, isFlushed: boolean): void {
    const metadata = withState({}, { flushedGoneBeforeMs: isFlushed ? 0 : undefined });
    this.#instances.set(id, { ...must(this.#instances.get("a"), "a is in the ring"), id });
    this.change(id, { state: "LEFT", lostDataAtMs: this.clock.nowMs(), metadata });
  }

  /** As that ingester's repair sees it. */
  setShardSize(id: string, size: number): void {
    this.#shardSizes.set(id, size);
  }

  async start(id: string, overrides: Partial<RepairOptions> = {}): Promise<void> {
    const { clock, bucket, ring } = this;
    const files = this.#disks.get(id) ?? new MemoryFileSystem();
    const seed = ++this.#starts;
    const tenantLimits = {
      ingestionTenantShardSize: 0,
      outOfOrderTimeWindowMs: 0,
      maxCacheFreshnessMs: 600_000,
      ...this.#options.limits,
    };
    const shardSize = (): number =>
      this.#shardSizes.get(id) ?? tenantLimits.ingestionTenantShardSize;
    const limits: LimitsSource = {
      forTenant: () => ({ ...tenantLimits, ingestionTenantShardSize: shardSize() }) as Limits,
      version: 1,
    };
    const deletedTenants = new DeletedTenants({ bucket, clock, logger: new MemoryLogger() });
    await deletedTenants.refresh();
    const deps = {
      deletedTenants,
      peerSamples: peerSamples({
        ...{ ownId: id, ring, clock, timeoutMs: 1000 },
        clientFor: ({ instance }) => this.node(instance.id).fixture.ingester,
        isUnreachable: (peer) => this.unreachable.has(peer),
        shardSize: () => tenantLimits.ingestionTenantShardSize,
      }),
    };
    const fixture = await IngesterFixture.start({
      ...{ files, clock, seed, bucket, limits: tenantLimits, deps },
      ingester: { shipIntervalMs: 0, maintenancePeriodMs: 1000 * HOUR_MS },
      ...(this.#options.instanceLimits && { instanceLimits: this.#options.instanceLimits }),
    });
    const options: RepairOptions = {
      ...{ enabled: true, directory: "/data/tsdb/~repair", bytesPerSecondMax: 0, intervalMs: 0 },
      ...{ settleMs: 1000, blockBytes: 1 << 20, rangeMs: 2 * HOUR_MS },
      ...{ retentionPeriodMs: 13 * HOUR_MS, ...this.#options.repair, ...overrides },
    };
    const local = fixture.ingester.localData;
    const exemplars = this.#options.exemplarsOf?.(id);
    const metrics = repairMetrics(fixture.registry);
    const repair = new ReplicaRepair(options, {
      ...{ local, exemplars, files, clock, limits, bucket, deletedTenants, metrics, ring },
      random: new SeededRandom(1000 + seed),
      logger: fixture.logger,
      writeRepairedBlock: async (job) => {
        await this.onWrite();
        return await cutHere(files).writeRepairedBlock(job);
      },
      shardSizes: () => String(shardSize()),
      member: this.member(id),
      unreachable: () => this.unreachable,
      connect: ({ instance }) => this.#connect(instance.id, id),
    });
    const source = new RepairSource(options, { local, exemplars, clock, limits });
    this.#nodes.set(id, { fixture, source, repair, metrics, deletedTenants });
    this.change(id, { state: "JOINING", serving: false, metadata: OWN_CAPABILITIES });
    await repair.start();
    this.change(id, { state: "ACTIVE", serving: true });
  }

  /** Keeps of its disk what a power cut at this moment would. */
  async crash(id: string): Promise<void> {
    const { fixture, repair } = this.node(id);
    this.#disks.set(id, fixture.files.crash(new SeededRandom(this.#starts)));
    this.#nodes.delete(id);
    this.change(id, { state: "LEAVING", serving: false });
    await fixture.during(repair.stop());
  }

  async replaceDisk(id: string): Promise<void> {
    await this.crash(id);
    this.#disks.delete(id);
    this.change(id, { lostDataAtMs: this.clock.nowMs() });
    await this.start(id);
  }

  async push(ids: string, tenant: string, series: readonly BatchSeries[]): Promise<void> {
    for (const id of ids) {
      assert.deepEqual((await this.node(id).fixture.push(tenant, series)).rejected, []);
    }
  }

  read(id: string, tenant: string): Promise<Record<string, [number, string][]>> {
    return this.node(id).fixture.read(tenant);
  }

  async counted(id: string, name: keyof RepairMetrics): Promise<number> {
    return (await this.node(id).metrics[name].get()).values[0]?.value ?? 0;
  }

  stateOf(id: string): RepairState | undefined {
    return stateOf(must(this.#instances.get(id), `${id} is in the ring`)).repair;
  }

  get safety(): RestartSafety {
    return restartSafety(this.ring, new Set());
  }

  async until(isDone: () => boolean): Promise<void> {
    for (let step = 0; !isDone(); step++) {
      assert.ok(step < 2000, `gave up: ${this.safety.reasons.join("; ")}`);
      await this.clock.advance(100);
    }
  }

  async untilSafe(): Promise<void> {
    await this.until(() => this.safety.verdict === "safe");
    await this.clock.advance(1000);
  }

  member(id: string): ConstructorParameters<typeof ReplicaRepair>[1]["member"] {
    const own = (): Instance => must(this.#instances.get(id), `${id} is in the ring`);
    return {
      get instance(): Instance {
        return own();
      },
      setState: (changes) => {
        const metadata = withState(own().metadata, changes);
        if (metadata !== own().metadata) this.change(id, { metadata });
      },
    };
  }

  #connect(
    from: string,
    to: string,
  ): ReturnType<ConstructorParameters<typeof ReplicaRepair>[1]["connect"]> {
    const source = (): RepairSource => {
      const node = this.#nodes.get(from);
      if (node === undefined) throw new OpError("ingester-unreachable", `${from} is down`);
      return node.source;
    };
    return {
      plan: async (request) => await source().plan(request),
      page: async (tenant, request) => {
        await this.onPage(from, to, tenant, request);
        return await source().page(tenant, request);
      },
      exemplarPage: async (tenant, request) => await source().exemplarPage(tenant, request),
      close: async () => undefined,
    };
  }
}

/** `count` series of a metric with a sample at each of the times. */
export function samples(name: string, count: number, timesMs: readonly number[]): BatchSeries[] {
  return Array.from({ length: count }, (_, index) => ({
    labels: { __name__: name, index: String(index) },
    samples: timesMs.map((timeMs) => [timeMs, index + (timeMs % 997)] as const),
  }));
}
